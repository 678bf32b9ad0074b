#!/bin/sh
# private-etc.sh COMMAND... runs a command with its own copy of /etc. It needs root.
# zebu's commands read /etc/zebu/zoo.cfg, so an installed package would affect concurrent tests.
set -eu
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
trap 'exit 1' HUP INT TERM
cp -a /etc "$copy/etc"
# shellcheck disable=SC2016 # the inner shell expands them
unshare --mount sh -c 'mount --bind "$0" /etc && exec "$@"' "$copy/etc" "$@"
