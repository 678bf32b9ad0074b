#!/usr/bin/env bash
# Creates the directories of a new server. The arguments are those of Apache ZooKeeper's script of
# the same name.
set -eu

ZOOBINDIR=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=zkEnv.sh
. "$ZOOBINDIR/zkEnv.sh"

usage() {
	echo "Usage: $0 [--configfile=FILE] [--myid=ID] [--force]" >&2
	echo "  --configfile=FILE  configuration file (default $ZOOCFG)" >&2
	echo "  --myid=ID          id of the server, written to myid" >&2
	echo "  --force            remove existing data" >&2
	exit 1
}

# option_value parses --name=value or --name value. It sets VALUE to the value, and COUNT to the
# number of words.
option_value() {
	if [[ $1 == *=* ]]; then
		VALUE=${1#*=} COUNT=1
	elif [[ $# -gt 1 ]]; then
		VALUE=$2 COUNT=2
	else
		usage
	fi
}

myid="" force=""
while [[ $# -gt 0 ]]; do
	case $1 in
	--configfile | --configfile=?*)
		option_value "$@"
		ZOOCFG=$VALUE
		shift "$COUNT"
		;;
	--myid | --myid=?*)
		option_value "$@"
		myid=$VALUE
		shift "$COUNT"
		;;
	--force)
		force=1
		shift
		;;
	*) usage ;;
	esac
done
if [[ $myid == *[!0-9]* ]]; then usage; fi

require_config
find_zebu
config_values dataDir dataLogDir
datadir=${VALUES[0]} logdir=${VALUES[1]}

for dir in "$datadir" "$logdir"; do
	if [[ -d $dir/version-2 && -z $force ]]; then
		echo "Error: $dir/version-2 already exists. Use --force to remove it." >&2
		exit 1
	fi
	if ! "$ZEBU" datadir check-stopped -- "$dir"; then
		echo "Error: a server is running on $dir" >&2
		exit 1
	fi
done
# Unlike the shell, zebu does not follow the links of other users when it runs as root.
"$ZEBU" datadir initialize -- "$datadir" "$logdir" ${myid:+"$myid"}
if [[ -n $myid ]]; then
	echo "myid is $myid."
else
	echo "No myid was written. A member of an ensemble needs $datadir/myid."
fi
