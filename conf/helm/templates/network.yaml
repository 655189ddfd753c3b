# Gives each pod a host name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quoin.name" . }}-nodes
  labels: {{- include "quoin.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A node is ready only after it has found the others by these names.
  publishNotReadyAddresses: true
  selector: {{- include "quoin.nodeLabels" . | nindent 4 }}
  ports:
    - {name: cluster, port: 16379, targetPort: cluster}
---
# Leads clients to the nodes that are ready. Every node executes every command.
apiVersion: v1
kind: Service
metadata: {{- include "quoin.metadata" . | nindent 2 }}
spec:
  selector: {{- include "quoin.nodeLabels" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# A login to the page is valid at one node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quoin.name" . }}-http
  labels: {{- include "quoin.labels" . | nindent 4 }}
spec:
  sessionAffinity: ClientIP
  selector: {{- include "quoin.nodeLabels" . | nindent 4 }}
  ports:
    - {name: http, port: 6390, targetPort: http}
{{- if .Values.sentinel.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quoin.name" . }}-sentinel
  labels: {{- include "quoin.labels" . | nindent 4 }}
spec:
  selector: {{- include "quoin.nodeLabels" . | nindent 4 }}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "quoin.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quoin.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "quoin.labels" . | nindent 14 }}
    {{- /* A rule with an empty list would admit everybody. */}}
    {{- with .Values.networkPolicy.clients }}
    - {from: {{ toJson . }}, ports: [{port: 6379}, {port: 6390}, {port: 26379}]}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - {from: {{ toJson . }}, ports: [{port: 6390}]}
    {{- end }}
{{- end }}
