# What `npm run test:long` runs. It ends after the first group in which a program finds something.
set -eu

export PAWL_SEED="${PAWL_SEED:-$(node -p 'crypto.randomInt(2 ** 31)')}"
echo "PAWL_SEED=$PAWL_SEED"
# Most of these files start servers and processes of their own. With six at a time, two cores stall each process for seconds.
vitest run --project long --maxWorkers 4
vitest run --project guides
# The property tests of `npm test` again, with the new seed.
vitest run --project short $(grep -rlE 'fast-check|seed\.ts|random-play' test --include='*.test.ts')

# Runs several programs at the same time, because most of them wait for much of their time.
together() {
  running=
  for program in "$@"; do
    echo "node $program"
    node $program &
    running="$running $!"
  done
  for each in $running; do wait "$each"; done
  running=
}
running=
trap 'test -z "$running" || kill $running 2>/dev/null' EXIT

together 'test/simulation/main.ts --seconds 120' \
  'test/long/failovers.ts --store redis --rounds 10' \
  'test/long/failovers.ts --store postgres --rounds 10'
together 'test/long/chaos.ts sqlite --seconds 50' 'test/long/chaos.ts redis --seconds 50' \
  'test/long/chaos.ts postgres --seconds 50' 'test/long/chaos.ts etcd --seconds 50'
together 'test/long/failovers.ts --store mysql --rounds 10' 'test/long/chaos.ts mysql --seconds 50'
together 'test/long/failovers.ts --store mongodb --rounds 3' 'test/long/chaos.ts mongodb --seconds 50'
together 'test/simulation/mutations.ts' 'test/long/moving.ts --seconds 45' 'test/long/jobs.ts'
