{{- $name := include "quoin.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
{{- fail (print $name " must begin with a letter, and have no dot and at most 52 characters") }}
{{- end }}
{{- range list "tls authClients secret" "backup secret to" "restore time from" "restore secret from" }}
{{- $words := split " " . }}
{{- if and (index $.Values $words._0 $words._1) (not (index $.Values $words._0 $words._2)) }}
{{- fail (print $words._0 "." $words._1 " needs " $words._0 "." $words._2) }}
{{- end }}
{{- end }}
{{- include "quoin.checkUpgrade" . }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quoin.metadata" . | nindent 2 }}
data:
  shards: {{ quote .Values.shards }}
  # Each new attempt of a restore reads these again, so a change of them restarts no pod.
  restore-from: {{ quote .Values.restore.from }}
  restore-time: {{ quote .Values.restore.time }}
  quoin.conf: | {{- include "quoin.directives" . | nindent 4 }}
