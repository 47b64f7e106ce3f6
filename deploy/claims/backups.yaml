# The backup volume. It is outside kubernetes/, so that deleting those manifests keeps it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raft-lite-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 20Gi }
