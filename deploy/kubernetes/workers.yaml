# Workers: kubectl scale statefulset comd-worker --replicas 8
#
# Each worker needs its own access file. This is a StatefulSet rather than a Deployment because its
# pods are numbered: pod N uses wN.access.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: comd-worker }
spec:
  # `replicas` is omitted so that `kubectl apply` keeps the value set by `kubectl scale`.
  podManagementPolicy: Parallel
  ordinals: { start: 1 }
  selector: { matchLabels: { app: comd, role: worker } }
  template:
    metadata:
      labels: { app: comd, role: worker }
    spec:
      automountServiceAccountToken: false
      # On SIGTERM, a worker finishes its jobs and hands off its training shards within 25 s.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: worker
          image: comd
          args: [worker, --access, /key, --dir, /cache, --cache, 50GiB, --stay]
          env:
            - name: NUMBER
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
          # Workers are not behind a Service, so they need no readiness probe.
          ports:
            - { name: gradients, containerPort: 7702 }
            - { name: files, containerPort: 7703 }
          resources:
            # The disk holds the cache, plus checkpoints and results that are waiting to be uploaded.
            requests: { ephemeral-storage: 60Gi }
            limits: { cpu: 8, memory: 32Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: keys, mountPath: /key, subPathExpr: w$(NUMBER).access, readOnly: true }
            - { name: cache, mountPath: /cache }
      volumes:
        - { name: keys, secret: { secretName: comd-workers } }
        - { name: cache, emptyDir: {} }
