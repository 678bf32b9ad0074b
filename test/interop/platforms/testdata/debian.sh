#!/bin/bash
# Installs Debian 13 into the folder "root". It has the files of the guest, Wine, and qemu for arm64.
set -euo pipefail

packages=(
	linux-image-cloud-amd64 systemd-sysv udev dbus kmod zstd openssh-server iproute2 procps sudo
	docker.io docker-cli docker-compose podman crun runc containerd containernetworking-plugins
	iptables nftables e2fsprogs rclone zookeeperd
)
# These are only unpacked, because the tests need none of their many dependencies.
unpacked="wine wine64 libwine libz-mingw-w64 libunwind8 qemu-user"

unshare --mount --pid --fork --kill-child --mount-proc \
	mmdebstrap --mode=root --variant=apt --include="${packages[*]}" \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
	--customize-hook="APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get download $unpacked" \
	trixie root

for deb in *.deb; do
	dpkg-deb --fsys-tarfile "$deb" | tar -x --keep-directory-symlink -C root
done
# This script creates Wine's zlib1.dll, without which every program hangs.
dpkg-deb --info libwine_*.deb postinst | chroot root sh -s configure
rm ./*.deb
