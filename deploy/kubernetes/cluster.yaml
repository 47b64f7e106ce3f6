# Three nodes. They need the Secret raft-lite, with the keys secret and token. See docs/operating/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: raft-lite
spec:
  selector: { app: raft-lite }
  ports:
    - { name: http, port: 8000 }
---
apiVersion: v1
kind: Service
metadata:
  name: raft-lite-peers
spec:
  clusterIP: None
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: { app: raft-lite }
  ports:
    - { name: http, port: 8000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raft-lite
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: raft-lite }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raft-lite
spec:
  replicas: 3
  serviceName: raft-lite-peers
  # The first pod cannot become ready without the others.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    # A stopped pod is still a member, and needs its data. The steps for shrinking delete the claims of removed members.
    whenScaled: Retain
    whenDeleted: Retain
  selector:
    matchLabels: { app: raft-lite }
  template:
    metadata:
      labels: { app: raft-lite }
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: raft-lite }
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: node
          image: localhost/raft-lite
          imagePullPolicy: IfNotPresent
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          env:
            - name: RAFT_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: RAFT_ADVERTISE
              value: http://$(RAFT_ID).raft-lite-peers:8000
            - name: RAFT_PEERS
              value: raft-lite-0.raft-lite-peers:8000,raft-lite-1.raft-lite-peers:8000,raft-lite-2.raft-lite-peers:8000
            - name: RAFT_AUTO_JOIN
              value: "1"
            - name: RAFT_SECRET_FILE
              value: /etc/raft-lite/secret
            - name: RAFT_TOKEN_FILE
              value: /etc/raft-lite/token
          ports:
            - { name: http, containerPort: 8000 }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 300
          # Not /health: a restart does not bring back a quorum.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # The Service keeps routing to a terminating pod for a moment, so the node keeps serving before it gets SIGTERM.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # A CPU limit would pause the process, which can cause elections.
          resources:
            requests: { cpu: 250m, memory: 512Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: credentials, mountPath: /etc/raft-lite, readOnly: true }
      volumes:
        - name: credentials
          secret: { secretName: raft-lite }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
