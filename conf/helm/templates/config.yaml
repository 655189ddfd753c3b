{{- if and .Release.IsInstall (lt (int .Values.replicas) (int .Values.founders)) }}
{{- fail "the pods would wait for ever: set founders to at most replicas" }}
{{- end }}
{{- $old := lookup "v1" "ConfigMap" .Release.Namespace (include "quoin.name" .) }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quoin.metadata" . | nindent 2 }}
data:
  {{- range list "founders" "shards" }}
  {{- $value := get $.Values . | int | toString }}
  {{- if and $old (ne (get $old.data .) $value) }}
  {{- fail (print . " cannot change after the installation: set it to " (get $old.data .)) }}
  {{- end }}
  {{ . }}: {{ quote $value }}
  {{- end }}
  quoin.conf: | {{- include "quoin.directives" . | nindent 4 }}
