#!/bin/sh
set -e

# For a removal, dpkg passes "remove" and rpm passes 0. An upgrade has other arguments.
case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl disable --now zebu-backup.timer || true
		systemctl stop zebu-backup.service || true
		systemctl disable --now zebu-backup-follow.service || true
		# As an alias, the name means ZooKeeper's unit, which must stay enabled for the way back.
		if [ ! -L /etc/systemd/system.control/zebu.service ]; then
			systemctl disable --now zebu.service || true
		fi
		for file in /etc/systemd/system/*.service.d/zz-zebu.conf; do
			[ ! -e "$file" ] || systemctl stop "$(basename "${file%.d/*}")" || true
		done
		systemctl stop 'zebu-for-*.service' || true
	fi
	for switch in /etc/systemd/system/*.service.d/zz-zebu.conf /etc/zebu-migrate/*.replaced; do
		if [ -e "$switch" ]; then
			echo "Warning: ZooKeeper cannot start while $switch exists."
			echo "To roll back to it, reinstall zebu and run: zebu migrate --undo"
		fi
	done
	;;
esac
