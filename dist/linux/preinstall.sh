#!/bin/sh
set -e

getent group zebu >/dev/null || groupadd --system zebu
getent passwd zebu >/dev/null || useradd --system --gid zebu --comment "zebu server" \
	--home-dir /var/lib/zebu --no-create-home --shell /usr/sbin/nologin zebu

# The package manager replaces a zoo.cfg that was never edited. Backup jobs may rely on the default
# of zebu.admin.anonymous, so this mark tells postinstall to keep it.
rm -f /run/zebu-keeps-anonymous
if [ -f /etc/zebu/zoo.cfg ] && ! grep -q '^zebu\.admin\.anonymous' /etc/zebu/zoo.cfg; then
	touch /run/zebu-keeps-anonymous
fi
