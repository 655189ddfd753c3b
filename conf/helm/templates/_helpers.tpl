{{- define "quoin.name" -}}
{{ .Release.Name }}{{ if not (contains "quoin" .Release.Name) }}-quoin{{ end }}
{{- end }}

{{- define "quoin.labels" -}}
app.kubernetes.io/name: quoin
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quoin.nodeLabels" -}}
{{ include "quoin.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "quoin.metadata" -}}
name: {{ include "quoin.name" . }}
labels: {{- include "quoin.labels" . | nindent 2 }}
{{- end }}

{{/* The name of a pod, with * for its number. */}}
{{- define "quoin.host" -}}
{{ include "quoin.name" . }}-*.{{ include "quoin.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes a text and a count. Repeats the text with the numbers from 1 for each *. */}}
{{- define "quoin.list" -}}
{{- range until (int (last .)) }}
{{- if . }},{{ end }}{{ replace "*" (toString (add1 .)) (first $) }}
{{- end }}
{{- end }}

{{/* A new cluster needs the answers of all pods. A waiting node looks up each of these names again and again,
so the list grows in steps of nine. */}}
{{- define "quoin.seeds" -}}
{{ min 64 (mul 9 (div (add (max 1 .Values.replicas) 8) 9)) }}
{{- end }}

{{/* These pods found the cluster, and the others join it. */}}
{{- define "quoin.founders" -}}
{{ min 3 (.Values.replicas | default 3) }}
{{- end }}

{{- define "quoin.scheme" -}}
http{{ if .Values.tls.secret }}s{{ end }}
{{- end }}

{{- define "quoin.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ .Values.priorityClassName | quote }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "quoin.container" -}}
{{- $repository := required "set image.repository to an image of Quoin" .Values.image.repository -}}
image: {{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "quoin.accountVolume" -}}
name: account
projected:
  sources:
    - serviceAccountToken: {path: token}
    - configMap: {name: kube-root-ca.crt}
{{- end }}

{{- define "quoin.nodeVariable" -}}
name: NODE
valueFrom:
  fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
{{- end }}
