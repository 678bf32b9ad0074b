#!/bin/bash
# Writes the configuration of this pod's server, and runs the server.
set -euo pipefail
# shellcheck source=helm/zebu/scripts/common.sh
. /chart/common.sh
trap 'exit 0' TERM

id=$((${HOSTNAME##*-} + 1))
config=/data/conf/zoo.cfg

# members prints the lines of zoo.cfg that define the ensemble.
members() {
	# A member uses the configuration on its volume.
	local stored=""
	if [[ -f $config ]]; then stored=$(sed -n 's/^dynamicConfigFile=//p' "$config"); fi
	if [[ -n $stored ]] && grep -q "^server\.$id=" "$stored"; then
		echo "dynamicConfigFile=$stored"
		return
	fi
	# Any other server lists the members and itself. So new servers cannot form a second quorum.
	until read_members; do
		if [[ -z $stored ]]; then
			# Without a vote, an empty server cannot form a second ensemble. It must run, because a
			# server that has accepted a loss may need it for a quorum.
			if [[ $(</chart/bootstrap) != true ]]; then echo "db.autocreate=false"; fi
			for other in $(seq "$REPLICAS"); do server_line "$other"; done
			return
		fi
		# A single member that has proposed to add this server has no quorum without it.
		if [[ $(grep -c '^server\.' "$stored") == 1 ]]; then
			MEMBERS=$(grep '^server\.' "$stored")
			break
		fi
		echo "Waiting for a quorum before joining the ensemble." >&2
		sleep 2
	done
	sed "/^server\.$id=/d" <<<"$MEMBERS"
	server_line "$id"
}

if is_paused "$id"; then echo "This pod is paused, and runs no server." >&2; fi
while is_paused "$id"; do sleep 1; done

umask 027
mkdir -p /data/conf
echo "$id" >/data/myid
digest=$(printf 'super:%s' "$(</super/password)" | sha1sum | cut -c1-40 | xxd -r -p | base64)
{
	cat /chart/zoo.cfg
	echo "DigestAuthenticationProvider.superDigest=super:$digest"
	members
} >"$config.new"
sync "$config.new"
mv "$config.new" "$config"
exec zebu server "$config"
