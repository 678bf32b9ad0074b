#!/bin/sh
# Selects and runs tests, and prints the events of "go test -json". The Makefile passes them to
# gotestsum, whose version is in the go.mod beside this file.
#
#	run.sh short           the tests of the short level; see test/harness/level
#	run.sh race            those of concurrent code, with the race detector, except the slowest
#	run.sh race-all        the same with the slowest, and ./server at the level all
#	run.sh rest MODULE...  what the level all adds; of interop, only backup and what is in ci.txt
#	run.sh long MODULE...  all of interop and what the level long adds, unless it has a make target
#
# The lists of packages are words, and are meant to be split.
# shellcheck disable=SC2046,SC2086
set -eu
mode=$1
shift
GO=${GO:-go}
status=0
niceness=0

# go_test ARGUMENT... goes on after a failure. "make lint" runs go vet. CI uses no cached results.
# With fewer garbage collections, the compiler needs a quarter less time.
go_test() {
  nice -n "$niceness" "$GO" test -json -vet=off -toolexec='env GOGC=400' -timeout="$timeout" \
    ${CI:+-count=1} "$@" || status=1
}

# slow_first PACKAGE... sorts packages. go test starts them in this order, so a slow one at the end
# would leave the other processors idle.
slow_first() {
  slow='^\./(server|server/gateway|storage/backend|dist|lab/sim|test/interop/(ensemble|clients))$'
  printf '%s\n' "$@" | grep -E "$slow" || true
  printf '%s\n' "$@" | grep -vE "$slow" || true
}

# packages prints those of the module in the working directory that have tests, such as ./zab.
packages() {
  slow_first $("$GO" list -e -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... |
    sed "s|^$("$GO" list -m)|.|")
}

# The short level leaves out these packages: those that need peers, and tools that only they use.
later='^\./(test/interop/.*|bench|test/harness/(browser|failover|peers)'
later="$later|test/tools/(releasecheck|typecheck|vuln))\$"

short_packages() {
  packages | grep -vE "$later"
}

# The race detector leaves out these packages. Those of sim, lab, bench and interop share nothing of
# the server. The tests of server and daemon run the goroutines of replicastore and cmd/zebu. In
# recipes, it would report go-zookeeper/zk 1.0.4, which reads its last zxid without a lock at a
# reconnection. mutant has goroutines only in the text of its patches.
not_raced='\./(lab/sim|lab|bench|test/interop.*|storage/replicastore|cmd/zebu|recipes'
not_raced="$not_raced|test/tools/mutant)"

# These tests spend their time computing in one goroutine, which the race detector makes very slow.
slow_with_race='^Test(CorruptPages|EveryCorruptByteIsDetected|RecoveryAfterEvery.*|AnyMessage'
slow_with_race="$slow_with_race|RestoreLimitsItsMemory|HugeFileIsNoExport|ExportIsComplete"
slow_with_race="$slow_with_race|PowerCutInCutover|PowerCutInImportOfASingleMember"
slow_with_race="$slow_with_race|WhateverIsAppliedCanBeStored|ManyLeases|CacheLimit)\$"

# concurrent_packages prints those that start goroutines, and those with locks whose tests do.
concurrent_packages() {
  starts='^[[:space:]]*go |\.Go\(|AfterFunc\('
  for package in $(packages | grep -vxE "$not_raced"); do
    if grep -qE --exclude='*_test.go' "$starts|^	\"sync(/atomic)?\"" "$package"/*.go &&
      grep -qE "$starts" "$package"/*.go; then
      echo "$package"
    fi
  done
}

# test_further CALLS PACKAGE... runs the tests that call one of these functions of package level.
test_further() {
  calls=$1 selected='' names=''
  shift
  for package in "$@"; do
    found=$(awk -v calls="level[.]($calls)[(]" '
      /^func / { name = $2; sub(/\(.*/, "", name) }
      name ~ /^Test/ && $0 ~ calls { print name }' "$package"/*_test.go | uniq | paste -s -d '|' -)
    if [ -n "$found" ]; then
      selected="$selected $package" names="$names|$found"
    fi
  done
  if [ -n "$selected" ]; then
    go_test -p=3 -run="^(${names#|})\$" -skip="$skip" $selected
  fi
}

# test_listed PACKAGE... runs those of their tests that ci.txt lists.
test_listed() {
  selected=''
  for package in "$@"; do
    if grep -qE "^func ($listed)\(" "$package"/*_test.go; then
      selected="$selected $package"
    fi
  done
  if [ -n "$selected" ]; then
    go_test -p=3 -run="^($listed)\$" $selected
  fi
}

# The tests of these packages only compute and have no deadlines.
computing='^\./(lab|lab/sim|storage|watch|zab)$'

# compute_beside CALLS starts their further tests, with the processor time that other tests leave.
compute_beside() {
  events=$(mktemp)
  trap 'rm -f "$events"' EXIT
  (
    niceness=19
    test_further "$1" $(packages | grep -E "$computing")
    exit "$status"
  ) >"$events" &
  background=$!
}

await_computing() {
  wait "$background" || status=1
  cat "$events"
}

case $mode in
short)
  # Many tests wait, so more packages run at once than there are processors.
  export ZEBU_TESTS=short
  timeout=10m
  go_test -p=$(($(getconf _NPROCESSORS_ONLN) + 2)) $(short_packages)
  ;;
race | race-all)
  # By default, each process with the race detector sleeps for a second before it exits.
  export ZEBU_TESTS=short CGO_ENABLED=1 GORACE=atexit_sleep_ms=0
  # With the race detector, one bcrypt hash can exceed a request's timeout on a busy machine.
  export GOFLAGS="${GOFLAGS:-} -gcflags=golang.org/x/crypto/blowfish=-race=false"
  timeout=15m
  at_once=$(($(getconf _NPROCESSORS_ONLN) + 1))
  if [ "$mode" = race ]; then
    go_test -race -p=$at_once -skip="$slow_with_race" $(concurrent_packages)
  else
    go_test -race -p=$at_once $(concurrent_packages | grep -vx ./server)
    ZEBU_TESTS=all timeout=30m
    go_test -race ./server
  fi
  ;;
rest)
  # The first run of a test may download and compile the programs that it starts.
  export ZEBU_TESTS=all
  timeout=50m skip=''
  listed=$(awk '/^Test/ { print $1 }' "$(dirname "$0")/ci.txt" | paste -s -d '|' -)
  compute_beside 'Short|Cases|NeedAll'
  test_listed $(packages | grep '^\./test/interop/' | grep -vx ./test/interop/backup)
  go_test ./test/interop/backup $(packages | grep -E "$later" | grep -v '^\./test/interop/')
  test_further 'Short|Cases|NeedAll' $(short_packages | grep -vE "$computing")
  for module in "$@"; do
    (
      cd "$module"
      case $module in
      test/interop/*) test_listed . ;;
      *) go_test ./... ;;
      esac
      exit "$status"
    ) || status=1
  done
  await_computing
  ;;
long)
  export ZEBU_TESTS=long
  # The low-priority tests may get little CPU time until all others have finished.
  timeout=4h
  skip='^Test(Damage|DamageCheckerSeesLoss|Habits|Upgrade|Storms|Applications'
  skip="$skip|EtcdSuite|KubernetesStorage|KubernetesAPIServer)\$"
  compute_beside 'Long|Cases|Rounds|NeedLong'
  go_test -p=2 -skip="$skip" $(packages | grep -E "$later" | grep -vE '/(packages|platforms)$')
  skip='^Test(Searches|Disasters)$'
  test_further 'Long|Cases|Rounds|NeedLong' $(short_packages | grep -vE "$computing")
  for module in "$@"; do
    (cd "$module" && go_test ./... && exit "$status") || status=1
  done
  await_computing
  ;;
*)
  echo "usage: $0 short|race|race-all|rest|long [MODULE...]" >&2
  exit 2
  ;;
esac
exit "$status"
