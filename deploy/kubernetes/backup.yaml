# A daily backup. The files are Mon.backup to Sun.backup, so each is kept for a week.
# It needs the claim in claims/backups.yaml.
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
                # A client cannot use a token list. If `token` holds one, put a single token in `backup-token`.
                - |
                  token=/etc/raft-lite/backup-token
                  [ -e $token ] || token=/etc/raft-lite/token
                  exec raft-lite backup "/backups/`date -u +%a`.backup" --force --url http://raft-lite:8000 --token-file $token
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: tmp, mountPath: /tmp }
                - { name: credentials, mountPath: /etc/raft-lite, readOnly: true }
          volumes:
            # Deleted values are removed here from the backup of a node of 0.13.
            - name: tmp
              emptyDir: {}
            - name: backups
              persistentVolumeClaim: { claimName: raft-lite-backups }
            - name: credentials
              secret:
                secretName: raft-lite
                # Allows a Secret without the key backup-token.
                optional: true
                items:
                  - { key: token, path: token }
                  - { key: backup-token, path: backup-token }
