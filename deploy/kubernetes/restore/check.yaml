# Test-restores a backup into a temporary volume. Follow "Restore" in docs/operating/containers.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: raft-lite-check
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: check
          image: localhost/raft-lite
          imagePullPolicy: IfNotPresent
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          args:
            - restore
            - /backups/DAY.backup
            - --id=raft-lite-0
            - --data-dir=/data/node
            - --advertise=http://raft-lite-0.raft-lite-peers:8000
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups, readOnly: true }
      volumes:
        - name: data
          emptyDir: {}
        - name: backups
          persistentVolumeClaim: { claimName: raft-lite-backups }
