# Installs the package that `npm pack --ignore-scripts=false --pack-destination deploy` writes. See docs/operating/containers.md.
# The base needs Node 26.6 or newer, npm and a shell.
ARG BASE=node:26-slim
FROM ${BASE}

COPY raft-lite-*.tgz /tmp/raft-lite.tgz
RUN npm install --global --ignore-scripts --no-audit --no-fund --no-update-notifier /tmp/raft-lite.tgz \
    && rm -rf /tmp/* /root/.npm \
    && mkdir /data \
    && chown 1000:1000 /data

# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 1000:1000
# A subdirectory, because the root of a volume may hold lost+found and belong to root.
ENV RAFT_DATA_DIR=/data/node
# Rootless Podman and sidecars make every caller look local, so a node starts only with tokens or RAFT_NO_AUTH=1.
ENV RAFT_IN_IMAGE=1
VOLUME /data
EXPOSE 8000
HEALTHCHECK --interval=10s --timeout=10s --start-period=30s CMD ["raft-lite", "health"]

# Without a shell, the node is process 1 and receives SIGTERM itself.
ENTRYPOINT ["raft-lite"]
CMD ["node"]
