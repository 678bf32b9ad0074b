#!/bin/sh
set -e

# For a removal, dpkg passes "remove" and rpm passes 0. An upgrade has other arguments.
case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl disable --now zebu-backup.timer || true
		systemctl stop zebu-backup.service || true
		systemctl disable --now zebu.service || true
		systemctl stop 'zebu-for-*.service' || true
	fi
	for switch in /etc/zebu-migrate/*.replaced; do
		if [ -e "$switch" ]; then
			echo "Warning: ZooKeeper cannot start while $switch exists."
			echo "To go back to it, install zebu again and run: zebu migrate --undo"
		fi
	done
	;;
esac
