{{/* Refuses an upgrade that would fail halfway. While no pod is ready, the installed values may be the mistake. */}}
{{- define "quoin.checkUpgrade" -}}
{{- $name := include "quoin.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $old := (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if and $set $old }}
{{- $ready := int $set.status.readyReplicas }}
{{- $replicas := int .Values.replicas }}
{{- if and $ready (ne (int $old.shards) (int .Values.shards)) }}
{{- fail (print "shards cannot change after the installation: set it to " $old.shards) }}
{{- end }}
{{- if and (gt $ready 1) $replicas (ne (contains "\ntls-cluster yes" (index $old "quoin.conf")) (not (empty .Values.tls.secret))) }}
{{- fail "nodes with and without TLS have no contact: set replicas=0 together with tls.secret, and then raise it again" }}
{{- end }}
{{- end }}
{{- end }}
