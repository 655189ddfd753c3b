{{- $name := include "quoin.name" . }}
{{- $labels := merge (include "quoin.labels" . | fromYaml) .Values.prometheus.labels }}
{{- if .Values.prometheus.monitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec:
  selector:
    matchLabels: {{- include "quoin.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "quoin.scheme" . }}
      {{- with required "prometheus.monitor needs prometheus.secret" .Values.prometheus.secret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
      {{- with .Values.tls.secret }}
      tlsConfig:
        serverName: {{ include "quoin.host" $ | replace "*" "1" }}
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
        {{- if $.Values.tls.authClients }}
        cert: {secret: {name: {{ quote . }}, key: tls.crt}}
        keySecret: {name: {{ quote . }}, key: tls.key}
        {{- end }}
      {{- end }}
      # The alerts and the dashboard expect a job whose name begins with "quoin".
      relabelings:
        - {targetLabel: job, replacement: quoin/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
