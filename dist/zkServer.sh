#!/usr/bin/env bash
# Runs a zebu server. The arguments, files and environment are those of Apache ZooKeeper's script of
# the same name.
set -eu

ZOOBINDIR=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=zkEnv.sh
. "$ZOOBINDIR/zkEnv.sh"

usage() {
	echo "Usage: $0 [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd} [zoo.cfg]" >&2
	exit 2
}

# choose_config sets ZOOCFG to its argument. A name without a slash is a file in ZOOCFGDIR.
choose_config() {
	if [[ -n ${1:-} ]]; then
		if [[ $1 == */* ]]; then ZOOCFG=$1; else ZOOCFG=$ZOOCFGDIR/$1; fi
	fi
	echo "Using config: $ZOOCFG" >&2
	require_config
}

# prepare sets the data directory, the pid file, the file for the server's output, and the client
# address.
prepare() {
	config_values dataDir dataLogDir clientPortAddress clientPort
	DATADIR=${VALUES[0]}
	HOST=${VALUES[2]}
	PORT=${VALUES[3]}
	if [[ -n ${ZOO_DATADIR_AUTOCREATE_DISABLE:-} ]]; then
		local dir
		for dir in "$DATADIR" "${VALUES[1]}"; do
			if [[ ! -d $dir/version-2 ]]; then
				echo "Error: $dir/version-2 does not exist, and ZOO_DATADIR_AUTOCREATE_DISABLE is set" >&2
				exit 1
			fi
		done
		AUTOCREATE=(-Dzookeeper.datadir.autocreate=false)
	fi
	ZOOPIDFILE=${ZOOPIDFILE:-$DATADIR/zookeeper_server.pid}
	OUT=$ZOO_LOG_DIR/zookeeper-$USER-server-${HOSTNAME:-localhost}.out
}

running() { [[ -f $ZOOPIDFILE ]] && kill -0 "$(<"$ZOOPIDFILE")" 2>/dev/null; }

start() {
	echo -n "Starting zookeeper ... "
	if running; then
		echo "already running as process $(<"$ZOOPIDFILE")."
		exit 1
	fi
	mkdir -p "$(dirname "$ZOOPIDFILE")" "$ZOO_LOG_DIR"
	# The file is not emptied, because it can have the audit log.
	local old=0
	if [[ -f $OUT && -r $OUT ]]; then old=$(wc -c <"$OUT"); fi
	if [[ $EUID == 0 ]]; then
		# The shell would write through the links of other users.
		"$ZEBU" launch -- "$ZOOPIDFILE" "$OUT" nohup "${COMMAND[@]}" </dev/null &
	else
		nohup "${COMMAND[@]}" >>"$OUT" 2>&1 </dev/null &
		echo -n $! >"$ZOOPIDFILE"
	fi
	# A server that cannot start exits within a second. ZooKeeper's script waits as long.
	sleep 1
	if kill -0 $! 2>/dev/null; then
		echo STARTED
	else
		echo FAILED TO START
		rm -f "$ZOOPIDFILE"
		tail -c "+$((old + 1))" "$OUT" 2>/dev/null | tail -n 20 >&2 || true
		exit 1
	fi
}

stop() {
	echo -n "Stopping zookeeper ... "
	if [[ ! -f $ZOOPIDFILE ]]; then
		echo "no zookeeper to stop (could not find file $ZOOPIDFILE)"
		return
	fi
	local pid waited=0
	pid=$(<"$ZOOPIDFILE")
	kill "$pid" 2>/dev/null || true
	rm -f "$ZOOPIDFILE"
	while kill -0 "$pid" 2>/dev/null && [[ $waited -lt 100 ]]; do
		sleep 0.1
		waited=$((waited + 1))
	done
	if kill -0 "$pid" 2>/dev/null; then
		echo "process $pid is still running"
	else
		echo STOPPED
	fi
}

# status asks the server in plain text, or with TLS and its own certificates if it has only a port for
# TLS.
status() {
	local secure=false mode=""
	if [[ -z $PORT ]]; then
		config_values secureClientPortAddress secureClientPort
		HOST=${VALUES[0]} PORT=${VALUES[1]} secure=true
	fi
	if [[ -z $PORT ]]; then
		echo "Client port not found in $ZOOCFG. Terminating." >&2
		exit 1
	fi
	case $HOST in "" | 0.0.0.0 | ::) HOST=localhost ;; esac
	echo "Client port found: $PORT. Client address: $HOST. Client SSL: $secure."
	if [[ $secure == true ]]; then
		local report
		report=$("$ZEBU" status --only --config "$ZOOCFG" --timeout 10s -o json) || true
		if [[ $report =~ \"role\":\ \"(leader|follower|observer|standalone|read-only)\" ]]; then
			mode="Mode: ${BASH_REMATCH[1]}"
		fi
	elif { exec 3<>"/dev/tcp/$HOST/$PORT"; } 2>/dev/null; then
		echo -n srvr >&3
		local line
		while IFS= read -r -t 10 line <&3; do
			if [[ $line == Mode:* ]]; then mode=$line; fi
		done
		exec 3>&-
	fi
	if [[ -z $mode ]]; then
		echo "Error contacting service. It is probably not running."
		exit 1
	fi
	echo "$mode"
}

verb=${1:-}
case $verb in
start | start-foreground | stop | restart | status | print-cmd) ;;
version)
	find_zebu
	exec "$ZEBU" version
	;;
*) usage ;;
esac

if [[ -n ${JMXPORT:-} && $verb == *start* ]]; then
	echo "Warning: JMXPORT has no effect, because zebu has no JMX" >&2
fi
choose_config "${2:-}"
find_zebu
AUTOCREATE=()
prepare
COMMAND=("$ZEBU" server ${AUTOCREATE[@]+"${AUTOCREATE[@]}"} --config "$ZOOCFG")

case $verb in
start) start ;;
start-foreground)
	if [[ -n ${ZOO_NOEXEC:-} ]]; then "${COMMAND[@]}"; else exec "${COMMAND[@]}"; fi
	;;
print-cmd)
	printf '%q ' "${COMMAND[@]}"
	printf '>> %q 2>&1 < /dev/null\n' "$OUT"
	;;
stop) stop ;;
restart)
	stop
	start
	;;
status) status ;;
esac
