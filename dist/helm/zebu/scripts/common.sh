# Functions for the other scripts. The server with the id N is the pod NAME-(N-1).
# shellcheck shell=bash disable=SC2034

REPLICAS=$(</chart/replicas)

host() { echo "$NAME-$(($1 - 1)).$DOMAIN"; }

# is_paused ID succeeds if the value "paused" names the pod of a server.
is_paused() { grep -qsxF "$NAME-$(($1 - 1))" /chart/paused; }

# server_line ID prints the line of a server. With TLS, the port for plain text is only for probes.
server_line() {
	local clients=0.0.0.0
	if [[ -n $TLS_DIR ]]; then clients=127.0.0.1; fi
	echo "server.$1=$(host "$1"):2888:3888:participant;$clients:2181"
}

# cli ID [COMMAND] runs zebu's shell on a server.
cli() {
	local options=(-server "$(host "$1"):2181")
	if [[ -n $TLS_DIR ]]; then
		options=(-server "$(host "$1"):2281" -cacert "$TLS_DIR/ca.crt" -cert "$TLS_DIR")
	fi
	shift
	zebu cli "${options[@]}" -timeout 10s "$@"
}

# read_members sets MEMBERS to the server lines of the running ensemble, and SERVING to the id of
# the server that has answered. It fails if no server is part of a quorum.
read_members() {
	local answer
	for SERVING in $(seq "$REPLICAS"); do
		if answer=$(cli "$SERVING" sync / 2>&1); then
			MEMBERS=$(cli "$SERVING" config | grep '^server\.') && return
		else
			echo "Server $SERVING is not serving: ${answer%%$'\n'*}" >&2
		fi
	done
	return 1
}
