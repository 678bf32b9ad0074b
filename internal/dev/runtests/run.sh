#!/bin/sh
# Runs tests and prints the events of "go test -json". The Makefile passes them to gotestsum, whose
# version is in the go.mod beside this file.
#
#	run.sh LEVEL [MODULE...]
#
# It tests the main module and the other modules at the LEVEL; see internal/dev/level.
set -eu
export ZEBU_TESTS="$1"
shift
GO=${GO:-go}
status=0

# go_test MODULE ARGUMENT... goes on after a failure. "make lint" runs go vet.
go_test() {
  in_module=$1
  shift
  # The first run of a test may download and compile the programs that it starts.
  timeout=35m
  if [ "$ZEBU_TESTS" = short ]; then
    timeout=15m
  fi
  "$GO" test -C "$in_module" -json -vet=off -count=1 -timeout="$timeout" "$@" || status=1
}

test_everything() {
  # shellcheck disable=SC2046 # one argument for each package
  go_test . $(echo "$packages" | grep -v '^zebu/interop/')
  # These tests start many servers and have deadlines, so each package gets the whole machine.
  go_test . -p=1 ./interop/...
}

# further_tests DIRECTORY prints a pattern for the tests that do more than at the short level.
further_tests() {
  find "$1" -maxdepth 1 -name '*_test.go' -exec awk '
    /^func / { name = $2; sub(/\(.*/, "", name) }
    name ~ /^Test/ && /level\.(Short|Cases)\(/ { print name }' {} + | uniq | paste -s -d '|' -
}

test_rest() {
  for package in $packages; do
    tests=$(further_tests ".${package#zebu}")
    if [ "$package" = zebu/sim ]; then
      # The short level runs the first 100 seeds.
      go_test . "$package" -run="^($tests)\$" -sim.from=101 -sim.seeds=200
    elif [ -n "$tests" ]; then
      go_test . "$package" -run="^($tests)\$"
    fi
  done
}

packages=$("$GO" list -e ./...)
if [ "$ZEBU_TESTS" = rest ]; then
  test_rest
  ZEBU_TESTS=all # the other modules have had no short run
else
  test_everything
fi
for module in "$@"; do
  go_test "$module" -mod=mod ./...
done
exit "$status"
