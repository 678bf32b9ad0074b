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
niceness=0

# go_test MODULE ARGUMENT... goes on after a failure. "make lint" runs go vet.
go_test() {
  in_module=$1
  shift
  # The first run of a test may download and compile the programs that it starts.
  timeout=35m
  if [ "$ZEBU_TESTS" = short ]; then
    timeout=15m
  fi
  nice -n "$niceness" "$GO" test -C "$in_module" -json -vet=off -count=1 -timeout="$timeout" "$@" ||
    status=1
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

# test_further PATTERN ARGUMENT... runs the further tests of the packages that match.
test_further() {
  selected='' all_tests=''
  for package in $(echo "$packages" | grep -E "$1"); do
    tests=$(further_tests ".${package#zebu}")
    if [ -n "$tests" ]; then
      selected="$selected $package" all_tests="$all_tests|$tests"
      packages=$(echo "$packages" | grep -vx "$package") # a later pattern may match it too
    fi
  done
  shift
  # shellcheck disable=SC2086 # one argument for each package
  go_test . $selected -run="^(${all_tests#|})\$" "$@"
}

test_rest() {
  # These tests only compute and have no deadlines, so they get the time that the others leave.
  computing='^zebu/(lab|sim|storage|watch|zab)$'
  events=$(mktemp)
  trap 'rm -f "$events"' EXIT
  (
    niceness=19
    test_further "$computing"
    exit "$status"
  ) >"$events" &
  background=$!
  packages=$(echo "$packages" | grep -vE "$computing")
  # The tests of interop/recipes mostly wait for sessions to expire, so they can share the machine.
  alone=$(echo "$packages" | grep '^zebu/interop/' | grep -vx zebu/interop/recipes | paste -s -d '|' -)
  test_further "^($alone)\$" -p=1
  test_further .
  wait "$background" || status=1
  cat "$events"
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
