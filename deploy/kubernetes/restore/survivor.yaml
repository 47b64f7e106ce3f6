# Backs up the volume of a stopped pod. Follow "Recover from a surviving claim" in docs/operating/containers.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: raft-lite-survivor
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
        - name: survivor
          image: localhost/raft-lite
          imagePullPolicy: IfNotPresent
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          args: [backup, /backups/DAY.backup, --data-dir=/data/node]
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # Deleted values are removed from the backup here.
        - name: tmp
          emptyDir: {}
        - name: data
          persistentVolumeClaim: { claimName: data-raft-lite-ORDINAL }
        - name: backups
          persistentVolumeClaim: { claimName: raft-lite-backups }
