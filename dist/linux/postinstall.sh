#!/bin/sh
set -e

# The data directory is not a file of the package, so the package manager never changes it.
[ -e /var/lib/zebu ] || install -d -o zebu -g zebu -m 0750 /var/lib/zebu

# The server is not restarted: an ensemble would lose its quorum if several machines were upgraded
# at the same time.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	if systemctl is-active --quiet zebu.service; then
		echo "The old version of zebu is still running. Restart it with: systemctl restart zebu"
	fi
	find /tmp/systemd-private-*-zebu.service-* /var/tmp/systemd-private-*-zebu.service-* \
		-type d -name version-2 2>/dev/null | while read -r dir; do
		echo "Warning: systemd deletes $dir when zebu stops. Run \"zebu backup\" before that."
	done
fi
