# A daily backup. The files are Mon.backup to Sun.backup, so each is kept for a week.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raft-lite-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 20Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: raft-lite-backup
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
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
            - name: backup
              image: localhost/raft-lite
              imagePullPolicy: IfNotPresent
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              command: [sh, -c]
              args:
                - >-
                  exec raft-lite backup "/backups/`date -u +%a`.backup" --force
                  --url http://raft-lite:8000 --token-file /etc/raft-lite/token
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: credentials, mountPath: /etc/raft-lite, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: raft-lite-backups }
            - name: credentials
              secret:
                secretName: raft-lite
                items:
                  - { key: token, path: token }
