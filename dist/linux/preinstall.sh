#!/bin/sh
set -e

getent group zebu >/dev/null || groupadd --system zebu
getent passwd zebu >/dev/null || useradd --system --gid zebu --comment "zebu server" \
	--home-dir /var/lib/zebu --no-create-home --shell /usr/sbin/nologin zebu
