apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
spec:
  serviceName: store
  replicas: 3 # as many as -peers lists
  # No pod is ready without a majority, and the first start needs all pods. In order, the second
  # would wait for the first for ever.
  podManagementPolicy: Parallel
  # update.sh replaces the pods. A RollingUpdate would stop one while another is down.
  updateStrategy:
    type: OnDelete
  # As long as the cluster's DNS caches: all know a pod's new address before the next pod goes.
  minReadySeconds: 30
  selector:
    matchLabels: {app: store}
  template:
    metadata:
      labels: {app: store}
    spec:
      # preStop takes 5 s, the requests under way up to 10 s, and the hand-over up to 10 s.
      terminationGracePeriodSeconds: 40
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Two pods on one node would be a majority that fails together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: store}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: store}
      containers:
        - name: store
          image: registry.example.com/store:1
          command: [/store]
          args:
            - -peers=store-0=store-0.$(DOMAIN):7000,store-1=store-1.$(DOMAIN):7000,store-2=store-2.$(DOMAIN):7000
            - -listen=:7000
            - -http=:8080
            - -dir=/var/lib/store/kv # below the volume's root, which may hold lost+found
          env:
            - {name: GOMEMLIMIT, value: 160MiB} # the rest of the limit is for the files' pages
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # Keep the dot at the end. Without it, a name that has no record goes to the public DNS.
            - {name: DOMAIN, value: "store.$(NAMESPACE).svc.cluster.local."}
            # For update.sh, and any `kubectl exec … /kvctl`.
            - {name: KVCTL_ADDR, value: "127.0.0.1:8081"}
            # It protects the traffic between the pods, and admits kvctl.
            - name: HESSONITE_SECRET
              valueFrom:
                secretKeyRef: {name: store, key: secret}
          ports:
            - {name: peers, containerPort: 7000}
            - {name: http, containerPort: 8080}
          # No limit on the CPU: a throttled primary may lose its lease.
          resources:
            requests: {cpu: 500m, memory: 256Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/store}
          # After two crashes in a row, opening reads all the data. This allows ten minutes.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 600
          # Does not depend on the other pods: a restart would not bring them back.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # During a failover no pod may be ready. The survivors must stay in the service, where
          # requests wait for the new primary. So a pod leaves only after 10 s.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 6
          # Nodes send new connections for a moment after the pod has left the service.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
