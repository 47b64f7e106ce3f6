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

# Accepts Node 24 or newer, because Amazon Linux 2023 has no package of Node 26.
find_node() {
  local candidate
  for candidate in /usr/bin/node-26 /usr/bin/node-24 /usr/local/bin/node /usr/bin/node; do
    if "$candidate" -e 'process.exit(parseInt(process.versions.node) >= 24 ? 0 : 1)' 2>/dev/null; then
      node=$candidate
      return
    fi
  done
  return 1
}

install_node() {
  local pause
  for pause in 5 15 0; do
    if dnf install -y -q nodejs24; then return; fi
    sleep "$pause"
  done
  fail "Node 24 or newer was not found, and dnf failed to install it: see above. If this Amazon Linux is too old to have nodejs24, run raft-lite ec2 replace $RAFT_ID"
}

choose_node() {
  find_node || { install_node && find_node; } || fail "the Node that dnf installed is not 24 or newer"
  printf 'NODE=%s\n' "$node" >"$here/runtime.new"
  mv -T "$here/runtime.new" "$here/runtime"
  version=$("$here/raft-lite" --version) || fail "$here does not run under $node: nothing was changed"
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

choose_node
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
