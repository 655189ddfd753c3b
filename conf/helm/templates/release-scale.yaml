{{- /* After kubectl scale, Helm 4 could not change the number of pods. Only this hook may patch the StatefulSet.
A rollback runs the hooks as they were rendered for the old revision, so it always needs this one. */}}
{{- $events := "pre-rollback" }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quoin.name" .) }}
{{- range dig "metadata" "managedFields" list $set }}
{{- if and (eq (toString .subresource) "scale") (ne (int $set.spec.replicas) (int $.Values.replicas)) }}
{{- $events = "pre-rollback,pre-upgrade" }}
{{- end }}
{{- end }}
{{- $name := print (include "quoin.name" .) "-scale" }}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- $metadata := dict "name" $name "labels" (include "quoin.labels" . | fromYaml) "annotations" $hook | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ include "quoin.name" . }}], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "quoin.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600  # A failed Job keeps its log, also after an uninstall.
  template:
    metadata:
      labels: {{- include "quoin.labels" . | nindent 8 }}
        app.kubernetes.io/component: scale
    spec: {{- include "quoin.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      containers:
        - name: release-scale {{- include "quoin.container" . | nindent 10 }}
          command: [
            quoin-admin, release-scale, {{ include "quoin.name" . }},
            --namespace, {{ .Release.Namespace | quote }}, --account, /run/account]
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 64Mi}
          volumeMounts:
            - {name: account, mountPath: /run/account, readOnly: true}
      volumes:
        - {{- include "quoin.accountVolume" . | nindent 10 }}
