#!/bin/bash
# Kubernetes runs this before it stops a pod. It waits while the ensemble would lose its quorum
# without this server, because another member is down. If all pods are to stop, none of them waits.
set -euo pipefail
# shellcheck source=helm/zebu/scripts/common.sh
. /chart/common.sh

id=$((${HOSTNAME##*-} + 1))
# A pod that waits here has this ephemeral znode, with its id appended.
mark=/zookeeper/stopping-

# is_needed succeeds if this server serves, the others that serve are one too few for a quorum, and
# at least one of them is to stay.
is_needed() {
	local voters other count=0 serving=0 staying=0
	zebu status --only --timeout 4s >/dev/null || return 1
	voters=$(cli "$id" config | sed -n 's/^server\.\([0-9]*\)=.*:participant.*/\1/p') || return 1
	grep -qx "$id" <<<"$voters" || return 1
	for other in $voters; do
		count=$((count + 1))
		if [[ $other != "$id" ]] && cli "$other" sync / >/dev/null 2>&1; then
			serving=$((serving + 1))
			cli "$id" stat "$mark$other" >/dev/null 2>&1 || staying=$((staying + 1))
		fi
	done
	# With one or two members, every restart interrupts the service.
	[[ $count -gt 2 && $serving == $((count / 2)) && $staying -gt 0 ]]
}

is_needed || exit 0
# The shell's session, and with it the znode, lasts until the loop ends.
{
	echo "create -e $mark$id"
	while is_needed; do
		echo "Waiting for another member, because the quorum needs this one." >&2
		sleep 2
	done
} | cli "$id" >/dev/null 2>&1 || true
