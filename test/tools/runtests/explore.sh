#!/bin/sh
# explore.sh MINUTES divides that time among four random searches, and adds what they find to the
# release gate: seeds to seeds.mk, and the fuzzer's inputs to testdata/fuzz. Compiling takes extra.
set -eu
case ${1:-} in
'' | 0* | *[!0-9]*)
  echo "MINUTES=${1:-}: expected a positive whole number" >&2
  exit 2
  ;;
esac
minutes=$1
seeds=$(dirname "$0")/seeds.mk
status=0
mkdir -p bin/explore

# share N prints the Nth part of the time, in minutes.
share() {
  LC_ALL=C awk "BEGIN { print $minutes / $1 }"
}

# search TARGET VARIABLE... runs a target of the Makefile, and records the seeds that have failed.
search() {
  log=bin/explore/$1.log
  echo "make $* > $log"
  # With CI set, a missing peer is a failure.
  if CI=true "${MAKE:-make}" "$@" SEEDS= >"$log" 2>&1; then
    return
  fi
  status=1
  echo "FAILED: see $log"
  sed -nE "s,^(shrinking seed | *--- FAIL: TestStorms/seed=)([0-9]+).*,GATE_SEEDS_$1 += \\2,p" \
    "$log" | sort -u | tee -a "$seeds"
}

fuzzers=$(grep -r --include='*_test.go' '^func Fuzz' . | wc -l)
search sim MINUTES="$(share 4)"
search fuzz FUZZTIME=$((minutes * 60000 / 4 / fuzzers))ms
search chaos MINUTES="$(share 8)" # it runs twice
search etcd-robustness MINUTES="$(share 4)"
exit "$status"
