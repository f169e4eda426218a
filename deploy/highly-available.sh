#!/usr/bin/env bash
# Starts three etcd members and three Pawl servers on this machine. If one of these six processes dies, this script starts it again,
# and clients keep their locks.
#   deploy/highly-available.sh [FOLDER]     FOLDER gets the logs, the process ids and etcd's data (default: highly-available)
# Ctrl-C or SIGTERM ends all six processes. In production, use three machines, each with an etcd member and a Pawl server: see
# docs/deploy/server.md.
set -eu
PATH="$(cd "$(dirname "$0")/.." && pwd)/node_modules/.bin:$PATH"
folder=${1:-highly-available}
read -ra ports <<<"${PAWL_PORTS:-7295 7296 7297}"
read -ra clients <<<"${ETCD_CLIENT_PORTS:-2379 2381 2383}"
read -ra peers <<<"${ETCD_PEER_PORTS:-2380 2382 2384}"
mkdir -p "$folder"
rm -f "$folder/stopping"

# Runs a program. If the program ends, starts it again.
keep() {
  local name=$1
  shift
  while [ ! -e "$folder/stopping" ]; do
    "$@" >>"$folder/$name.log" 2>&1 &
    echo $! >"$folder/$name.pid"
    wait $! 2>/dev/null || true
    sleep 1
  done
}

pids() { cat "$folder/$1"-*.pid; }

stop() {
  touch "$folder/stopping"
  # shellcheck disable=SC2046
  kill $(pids pawl) 2>/dev/null || true
  wait "${servers[@]}" || true
  # After SIGTERM, etcd's leader would wait for a new leader. SIGKILL is safe, because etcd writes data to the disk before it answers.
  # shellcheck disable=SC2046
  kill -KILL $(pids etcd) 2>/dev/null || true
  wait
}

for i in 0 1 2; do
  client=http://127.0.0.1:${clients[$i]}
  peer=http://127.0.0.1:${peers[$i]}
  keep "etcd-$i" etcd --name="$i" --data-dir="$folder/etcd-$i" \
    --listen-client-urls="$client" --advertise-client-urls="$client" \
    --listen-peer-urls="$peer" --initial-advertise-peer-urls="$peer" \
    --initial-cluster="0=http://127.0.0.1:${peers[0]},1=http://127.0.0.1:${peers[1]},2=http://127.0.0.1:${peers[2]}" \
    --auto-compaction-retention=1 &
done
servers=()
for i in 0 1 2; do
  keep "pawl-$i" pawl serve --port "${ports[$i]}" \
    --db "etcd://127.0.0.1:${clients[0]},127.0.0.1:${clients[1]},127.0.0.1:${clients[2]}" &
  servers+=($!)
done
trap stop EXIT
trap exit INT TERM HUP

for port in "${ports[@]}"; do
  until curl -fso /dev/null "http://127.0.0.1:$port/readyz"; do sleep 0.2; done
done
echo "Ready. For clients:"
echo "export PAWL_SERVER=http://127.0.0.1:${ports[0]},http://127.0.0.1:${ports[1]},http://127.0.0.1:${ports[2]}"
wait
