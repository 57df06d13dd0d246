# The coordinator. Its volume holds the cluster folder (config, keys, models, images) in /data/cluster
# and the run folder in /data/run. The keys are not stored in a Secret, because `comd init` and
# `comd revoke` modify them while the coordinator is running.
apiVersion: v1
kind: Service
metadata: { name: comd-coordinator }
spec:
  selector: { app: comd, role: coordinator }
  ports:
    - { name: control, port: 7700 }
    - { name: bulk, port: 7701 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: comd-coordinator }
spec:
  serviceName: comd-coordinator
  selector: { matchLabels: { app: comd, role: coordinator } }
  template:
    metadata:
      labels: { app: comd, role: coordinator }
      annotations: { kubectl.kubernetes.io/default-container: files }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90
      # `comd status` runs in the `files` container and needs to see the coordinator process.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        # `Always` would make the keys group-readable after a restart, and comd rejects such keys.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        # A sidecar for `kubectl cp` and `kubectl exec`, available even while the coordinator is down.
        # The coordinator starts once /data/ready exists.
        - name: files
          image: comd
          restartPolicy: Always
          command: [sleep, infinity]
          startupProbe:
            exec: { command: [test, -e, /data/ready] }
            periodSeconds: 2
            failureThreshold: 1000000
          resources: { requests: { cpu: 10m, memory: 64Mi } }
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: &folders
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: coordinator
          image: comd
          args: [coordinator, --config, /data/cluster/cluster.yaml, --dir, /data/run]
          ports:
            - { name: control, containerPort: 7700 }
            - { name: bulk, containerPort: 7701 }
          readinessProbe: { tcpSocket: { port: control } }
          resources:
            requests: { cpu: 2, memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext: *restricted
          volumeMounts: *folders
      volumes:
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 200Gi } }
