#!/bin/sh
# publish.sh measures all results of README.md and details.md again; run it with "make bench". It
# fills a copy of the pages, which replaces them only if every command has succeeded.
set -eu
copy=bin/published
failed=
predict="go test ./lab/report -run 'TestDocument(Comparison|Steps)' -update"

measure() {
  set -- bin/bench "$@" --zebu bin/zebu --out $copy
  echo "=== $*, at $(date +%T)"
  "$@" || failed="$failed
  $*"
}

faults() {
  measure failover --results $copy "$@"
}

rm -rf $copy
mkdir -p $copy
cp bench/details.md $copy
sed -E -e 's/^Host: .*/Host: –/' -e ':cell' -e 's/\| ([0-9][0-9.,]*|never) \|/| – |/' -e 't cell' \
  bench/README.md >$copy/README.md

# The first command names the host and its disk. The faults run on tmpfs.
bin/bench ensemble --zebu bin/zebu --out $copy
faults --scenarios 'lab-*' --systems zebu,zebu-etcd,etcd --parallel 2
faults --scenarios 'lab-*' --systems apache # a starting JVM would disturb another ensemble
faults --scenarios 'step-*' --parallel 2
faults --scenarios new-ip,busy-term-leader --systems zebu-etcd,etcd --peer-runs 3 --parallel 3
faults --scenarios flap-leader --systems zebu,apache --peer-runs 3 --parallel 3
faults --scenarios grid-uneven-leader5s --systems zebu,apache --grid-runs 3 --parallel 3
faults --scenarios grid-600ms-vanish --systems zebu-etcd,etcd --grid-runs 3 --parallel 3
measure compare --only load,fill,watches
measure tls --only load
measure etcd --only put,range --members 3
measure latency
measure abuse --only lists,ranges
measure readers
measure hugerequest --only previous
measure store
measure fleet
measure recipes

if grep '^| [^|]* | – |' $copy/README.md || [ -n "$failed" ]; then
  echo "The results are incomplete, so bench is unchanged. Failed:${failed:- no command}" >&2
  echo "Find the cause first: a repeated command replaces its logs in $copy." >&2
  echo "When all have succeeded and no figure is missing, run: cp $copy/*.md bench" >&2
  echo "Then fill in the lab's columns of details.md: $predict" >&2
  exit 1
fi
cp $copy/*.md bench
echo "=== $predict"
eval "$predict" # it fails if the lab disagrees with a new result, which is then bold
