# Only for a majority of volumes that is lost for good. docs/tasks/deploy.md has the steps.
apiVersion: batch/v1
kind: Job
metadata:
  name: store-recover
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: recover
          image: registry.example.com/store:1
          command: [/kvctl]
          args: [recover, -dir=/var/lib/store/kv, -yes]
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi} # enough for `kvctl restore` too
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/store}
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: data-SURVIVOR # such as data-store-0
