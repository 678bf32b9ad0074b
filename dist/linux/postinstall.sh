#!/bin/sh
set -e

# The data directory is not a file of the package, so the package manager never changes it.
[ -e /var/lib/zebu ] || install -d -o zebu -g zebu -m 0750 /var/lib/zebu

# The server is not restarted: an ensemble would lose its quorum if several machines were upgraded
# at the same time.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	# After "zebu migrate", zebu runs in other units, and zebu.service can be an alias.
	{
		[ -L /etc/systemd/system.control/zebu.service ] || echo zebu.service
		cd /etc/systemd/system
		for file in *.service.d/zz-zebu.conf zebu-for-*.service; do
			[ ! -e "$file" ] || printf '%s\n' "${file%.d/*}"
		done
	} | while read -r unit; do
		if systemctl is-active --quiet "$unit"; then
			echo "The old version of zebu is still running." \
				"Restart it with: systemctl restart ${unit%.service}"
		fi
	done
	find /tmp/systemd-private-*-zebu.service-* /var/tmp/systemd-private-*-zebu.service-* \
		-type d -name version-2 2>/dev/null | while read -r dir; do
		echo "Warning: systemd deletes $dir when zebu stops. Run \"zebu backup\" before that."
	done
fi
