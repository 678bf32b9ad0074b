#!/bin/bash
# "disk.sh ROOT" makes a guest from the result of debian.sh: its disk, its kernel and keys for ssh.
set -euo pipefail

# The copy consists of hard links, except for the folder whose files change.
cp -al "$1" root
rm -r root/etc root/usr/lib/x86_64-linux-gnu/wine root/usr/bin/qemu-*
cp -a "$1/etc" root/etc

ssh-keygen -q -t ed25519 -N '' -C guest -f key
install -D -m 600 key.pub root/root/.ssh/authorized_keys
cp root/etc/ssh/ssh_host_ed25519_key.pub host.pub
echo 'UsePAM no' >root/etc/ssh/sshd_config.d/guest.conf

echo guest >root/etc/hostname
printf '127.0.0.1 localhost\n10.0.2.15 guest\n' >root/etc/hosts
rm -f root/etc/resolv.conf root/etc/dpkg/dpkg.cfg.d/99mmdebstrap root/etc/apt/sources.list
touch root/etc/resolv.conf

# Emulation is slow, so this script takes the place of an initrd, of udev and of a network manager.
# Its arguments are the command of process 1.
mkdir root/share
install /dev/stdin root/start <<'END'
#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mkdir -p /run/sshd
modprobe -a virtio_net virtio_blk virtio_rng
mount -t ext4 -o ro /dev/vda /share
ip link set lo up
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0
ip route add default via 10.0.2.2
exec "$@"
END

# The engines and ZooKeeper start only when a test asks for them.
units=root/etc/systemd/system
rm -f $units/*.wants/{docker*,containerd*,podman*,netavark*,cni*,e2scrub*,*.timer}
rm -f $units/*.wants/zookeeper* root/etc/rc?.d/S*zookeeper
for unit in getty.target ldconfig.service modprobe@.service sys-kernel-{debug,tracing}.mount \
	systemd-{logind,journal-catalog-update,udevd,udev-trigger,hwdb-update,firstboot}.service; do
	ln -s /dev/null "$units/$unit"
done
printf '[Manager]\nDefaultTimeoutStartSec=10min\n' >root/etc/systemd/system.conf

cp -L root/vmlinuz .
mke2fs -q -t ext4 -d root root.img 12G
rm -r root
