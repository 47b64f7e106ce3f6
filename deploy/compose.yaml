# Three nodes on one machine, at 127.0.0.1:8001 to 8003. See docs/operating/containers.md.
# They have no secret and no token, so publish their ports only on loopback.
name: raft-lite

x-node: &node
  image: localhost/raft-lite
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 10s
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  # A node logs every write, and by default Docker keeps all logs. To log less, set RAFT_LOG_LEVEL to notice.
  logging:
    driver: json-file
    options: { max-size: 20m, max-file: "3" }

x-settings: &settings
  RAFT_PEERS: node1:8000,node2:8000,node3:8000
  RAFT_AUTO_JOIN: "1"
  # A request to a published port comes from the network's gateway, which a protected node would refuse.
  RAFT_HOST: 0.0.0.0
  # `raft-lite backup` needs temporary space, and only the volume is writable.
  TMPDIR: /data

services:
  node1:
    <<: *node
    environment:
      <<: *settings
      RAFT_ID: node1
      RAFT_ADVERTISE: http://node1:8000
    ports: ["127.0.0.1:8001:8000"]
    volumes: ["node1:/data"]

  node2:
    <<: *node
    environment:
      <<: *settings
      RAFT_ID: node2
      RAFT_ADVERTISE: http://node2:8000
    ports: ["127.0.0.1:8002:8000"]
    volumes: ["node2:/data"]

  node3:
    <<: *node
    environment:
      <<: *settings
      RAFT_ID: node3
      RAFT_ADVERTISE: http://node3:8000
    ports: ["127.0.0.1:8003:8000"]
    volumes: ["node3:/data"]

  node4:
    <<: *node
    profiles: [five]
    environment:
      <<: *settings
      RAFT_ID: node4
      RAFT_ADVERTISE: http://node4:8000
    ports: ["127.0.0.1:8004:8000"]
    volumes: ["node4:/data"]

  node5:
    <<: *node
    profiles: [five]
    environment:
      <<: *settings
      RAFT_ID: node5
      RAFT_ADVERTISE: http://node5:8000
    ports: ["127.0.0.1:8005:8000"]
    volumes: ["node5:/data"]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
