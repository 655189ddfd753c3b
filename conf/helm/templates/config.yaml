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
{{- $old := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- if and $old (ne (int $old.data.shards) (int .Values.shards)) }}
{{- fail (print "shards cannot change after the installation: set it to " $old.data.shards) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quoin.metadata" . | nindent 2 }}
data:
  shards: {{ quote .Values.shards }}
  quoin.conf: | {{- include "quoin.directives" . | nindent 4 }}
