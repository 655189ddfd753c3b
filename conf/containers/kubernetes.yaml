# Three nodes in Kubernetes (conf/guide/installing.md). Create the Secret `quoin` first, and set the
# image, the memory and the size of the volumes. Clients connect to quoin:6379.

# Gives each pod a host name.
apiVersion: v1
kind: Service
metadata:
  name: quoin-nodes
  labels: &labels
    app.kubernetes.io/name: quoin
spec:
  clusterIP: None
  # A node is ready only after it has found the others by these names.
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - {name: cluster, port: 16379, targetPort: cluster}
---
# Leads clients to the nodes that are ready. Every node executes every command.
apiVersion: v1
kind: Service
metadata:
  name: quoin
  labels: &labels
    app.kubernetes.io/name: quoin
spec:
  selector: *labels
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: http, port: 6390, targetPort: http}
---
# The maintenance of machines must leave a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quoin
  labels: &labels
    app.kubernetes.io/name: quoin
spec:
  maxUnavailable: 1
  selector:
    matchLabels: *labels
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quoin
  labels: &labels
    app.kubernetes.io/name: quoin
spec:
  serviceName: quoin-nodes
  # Another number also needs another list below, and RAFT ADD or RAFT REMOVE.
  replicas: 3
  # The first pod cannot become ready alone. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Two nodes on one machine would fail together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: *labels
      containers:
        - name: quoin
          image: registry.example.org/quoin:VERSION
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
          # Each node finds its number in this list by its host name: quoin-0 is node 1.
          args:
            - --cluster
            - "1=quoin-0.quoin-nodes.$(NAMESPACE).svc:6379,\
               2=quoin-1.quoin-nodes.$(NAMESPACE).svc:6379,\
               3=quoin-2.quoin-nodes.$(NAMESPACE).svc:6379"
          ports:
            - {name: redis, containerPort: 6379}
            - {name: cluster, containerPort: 16379}
            - {name: http, containerPort: 6390}
          # /health also answers while the node reads its log, or waits for the others.
          startupProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # A slow command can delay the answer. The other nodes wait a minute for it (busy-max).
          livenessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # A node that stops refuses connections, so the Service must drop it first.
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          # Without maxmemory, keys and values use 60 % of this limit.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quoin}
            - {name: secrets, mountPath: /etc/quoin/conf.d, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: quoin
            defaultMode: 0440
            items:
              - {key: secrets.conf, path: secrets.conf}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
