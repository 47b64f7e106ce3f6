#!/bin/bash
# Starts the release that this file belongs to, as root. May be repeated. Where the new release does not come up, this
# starts the one before again, and fails.
set -euo pipefail

readonly BASE=/opt/raft-lite
readonly DATA=/var/lib/raft-lite
readonly UNIT=raft-lite.service
here=$(dirname "$(readlink -f "$0")")

say() { echo "raft-lite: $*"; }
fail() {
  say "$*" >&2
  exit 1
}

# shellcheck source=/dev/null
. /etc/raft-lite/node.env
patience=${RAFT_PATIENCE_SECONDS:-60}

# `raft-lite ec2` adds the list of tarballs to the bundle. Each release has its own Node, so a rollback restores that too.
fetch_node() {
  local sha256 source work=$here/.incoming
  read -r _ sha256 source < <(grep "^$(uname -m) " "$here/node-tarballs") ||
    fail "this bundle names no Node for $(uname -m): install it with raft-lite ec2 update"
  rm -rf "$work"
  mkdir "$work"
  timeout 120 aws s3 cp "$source" "$work/node.tar.gz" --region "$AWS_REGION" --only-show-errors ||
    fail "$source cannot be fetched: see the line above; nothing was changed"
  echo "$sha256  $work/node.tar.gz" | sha256sum --check --status ||
    fail "$source is not the file with SHA-256 $sha256: nothing of it is used"
  tar -xzf "$work/node.tar.gz" -C "$work" --no-same-owner --strip-components=2 --wildcards --no-wildcards-match-slash '*/bin/node'
  # Node gets its name only when all of it is on disk, so it is whole even after a power failure.
  sync -f "$work"
  mv -T "$work/node" "$here/node"
  rm -r "$work"
}

# Node links this library, which Amazon Linux's image may lack.
install_libatomic() {
  local pause
  for pause in 5 15 0; do
    if dnf install -y -q libatomic; then return; fi
    sleep "$pause"
  done
  fail "Node needs libatomic, and dnf failed to install it: see above; nothing was changed"
}

install_node() {
  [ -e "$here/node" ] || fetch_node
  "$here/node" --version &>/dev/null || install_libatomic
  version=$("$here/raft-lite" --version) || fail "$here does not run under its Node: nothing was changed"
}

prepare_user_and_data() {
  getent passwd raft-lite >/dev/null ||
    useradd --system --user-group --no-create-home --home-dir "$DATA" --shell /sbin/nologin raft-lite
  mountpoint -q "$DATA" || fail "the data volume is not mounted at $DATA: run mount $DATA"
  # On the volume's earlier instance the user may have had another number.
  if [ -d "$DATA/node" ] && [ -n "$(find "$DATA/node" ! -user raft-lite -print -quit)" ]; then
    chown -R raft-lite:raft-lite "$DATA/node"
  fi
  install -d -m 0700 -o raft-lite -g raft-lite "$DATA/node"
}

# Only an instance's first installation restores. Later, an empty directory means that the data was lost, and a restore
# would start a second cluster.
restore_backup() {
  [ -n "${RAFT_RESTORE_FROM:-}" ] && [ -z "$before" ] && [ ! -e "$DATA/node/raft.sqlite" ] || return 0
  local file=$DATA/restore.backup
  trap 'rm -f "$DATA"/restore.backup*' EXIT
  (umask 077 && aws s3 cp "$RAFT_RESTORE_FROM" "$file" --region "$AWS_REGION" --only-show-errors) ||
    fail "$RAFT_RESTORE_FROM cannot be fetched: see the line above"
  "$here/raft-lite" restore "$file" --data-dir "$DATA/node" --id "$RAFT_ID" --advertise "$RAFT_ADVERTISE" >/dev/null ||
    fail "$RAFT_RESTORE_FROM cannot be restored: see the line above"
  rm "$file"
  chown -R raft-lite:raft-lite "$DATA/node"
  say "restored $RAFT_RESTORE_FROM"
}

link() {
  ln -sfn "$1" "$BASE/.$2.new" && mv -T "$BASE/.$2.new" "$BASE/$2"
}

start_release() {
  install -m 0644 "$1/$UNIT" "/etc/systemd/system/.$UNIT.new" &&
    mv -T "/etc/systemd/system/.$UNIT.new" "/etc/systemd/system/$UNIT" &&
    link "$1" current &&
    systemctl daemon-reload &&
    systemctl enable --quiet "$UNIT" &&
    systemctl restart "$UNIT" &&
    answers
}

# Any answer will do, because only the other nodes decide whether there is a leader.
answers() {
  local until=$((SECONDS + patience))
  local target=("http://127.0.0.1:$RAFT_CLIENT_PORT/health")
  [ -z "${RAFT_CERTIFICATE_PARAMETER:-}" ] || target=(--cacert /run/raft-lite/ca.pem "${target[0]/http/https}")
  until curl --silent --output /dev/null --max-time 2 "${target[@]}"; do
    [ "$SECONDS" -lt "$until" ] || return 1
    sleep 1
  done
}

install_node
prepare_user_and_data
before=$(readlink -e "$BASE/current" || true)
restore_backup

if ! start_release "$here"; then
  journalctl --unit "$UNIT" --lines 20 --no-pager --output cat >&2 || true
  if [ -z "$before" ] || [ "$before" = "$here" ]; then
    fail "$version is not responding on port $RAFT_CLIENT_PORT: see above"
  fi
  say "$version is not responding on port $RAFT_CLIENT_PORT: rolling back to $before" >&2
  start_release "$before" || fail "$before is not responding either: see journalctl --unit $UNIT"
  fail "$version was not installed; the previous release is running"
fi

[ -z "$before" ] || [ "$before" = "$here" ] || link "$before" previous
install -m 0755 "$here/fetch" "$BASE/.fetch.new" && mv -T "$BASE/.fetch.new" "$BASE/fetch"
kept=$(readlink -e "$BASE/previous" || true)
for release in "$BASE"/releases/*; do
  [ "$release" = "$here" ] || [ "$release" = "$kept" ] || rm -rf "$release"
done
[ ! -e /etc/raft-lite/backup-to ] || "$here/backup" --schedule
say "$version is running (node $RAFT_ID of cluster $RAFT_CLUSTER)"
