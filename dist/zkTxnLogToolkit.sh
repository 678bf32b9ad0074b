#!/usr/bin/env bash
# Prints a transaction log. The arguments are those of Apache ZooKeeper's script of the same name.
set -eu

ZOOBINDIR=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=zkEnv.sh
. "$ZOOBINDIR/zkEnv.sh"

usage() {
	echo "Usage: $0 [-dv] txn_log_file" >&2
	echo "  -d, --dump     print the transactions; this is the default" >&2
	echo "  -v, --verbose  also print the data of nodes" >&2
	exit 2
}

unsupported() {
	echo "Error: $1 is not supported: zebu does not change transaction logs. 'zebu txnlog verify' detects corruption." >&2
	echo "An ensemble member can resync from the leader. For a standalone server, restore a backup." >&2
	exit 2
}

options=()
while [[ ${1:-} == -* ]]; do
	case $1 in
	--dump | --yes) ;;
	--verbose) options=(--data) ;;
	--recover) unsupported "$1" ;;
	--chop | --zxid | --zxid=*) unsupported "$1" ;;
	--*) usage ;;
	*[!dvyrlz-]*) usage ;;
	*[rlz]*) unsupported "$1" ;;
	*v*) options=(--data) ;;
	esac
	shift
done
if [[ $# -ne 1 ]]; then usage; fi
find_zebu
exec "$ZEBU" txnlog dump ${options[@]+"${options[@]}"} -- "$1"
