package platforms

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSystemd follows docs/install.md and docs/backup.md with the .deb.
func TestSystemd(t *testing.T) {
	needInstalled(t)
	image, deb, etcdctl := guestImage(t), packaged(t, "deb"), etcdProgram(t, "etcdctl")
	isolate(t, func() {
		g := newGuest(t, image, deb, etcdctl)
		g.boot(systemd)
		defer g.logOnFailure("journalctl -n 60 -u 'zebu*'")

		step(t, "install")
		g.sh(`dpkg -i /share/*.deb
			sed -i 's/^#etcd/etcd/' /etc/zebu/zoo.cfg
			systemctl set-property zebu MemoryHigh=400M
			systemctl enable --now zebu
			zebu cli create /kept znode-data
			` + patientEtcdctl + ` put key etcd-data`)
		g.sh("journalctl -u zebu -o cat", "set Go's memory limit")
		checkRestarts(g)
		checkBackups(g)
		checkBackupPassword(g)
		checkRefusedStarts(g)

		step(t, "remove")
		g.sh(`systemctl start zebu
			dpkg --purge zebu
			ls /var/lib/zebu/version-2 /var/lib/zebu-backup/0*`)
		g.sh("! systemctl is-active zebu zebu-backup.timer")
	})
}

const patientEtcdctl = "etcdctl --dial-timeout=1m --command-timeout=1m --keepalive-timeout=1m"

func checkRestarts(g *guest) {
	// SIGQUIT ends a Go program in the same way as a panic.
	for i, signal := range []string{"KILL", "QUIT"} {
		step(g.t, "SIG"+signal)
		g.sh("systemctl kill -s " + signal + " zebu")
		g.await(fmt.Sprintf("test $(systemctl show -P NRestarts zebu) = %d", i+1))
		g.await("systemctl is-active zebu")
	}
	step(g.t, "SIGHUP")
	g.sh("systemctl kill -s HUP zebu")
	g.await("zebu cli get /kept; systemctl is-active zebu")
}

func checkBackups(g *guest) {
	step(g.t, "the timer takes backups, and rclone copies them")
	g.write("/etc/zebu/rclone.conf", "[store]\ntype = alias\nremote = /srv/store")
	g.write("/etc/systemd/system/zebu-backup.service.d/override.conf", `[Service]
Environment=BACKUP_KEEP=2
ReadWritePaths=/srv/store
Environment=RCLONE_CONFIG=/etc/zebu/rclone.conf
ExecStartPost=/usr/bin/rclone copy ${BACKUP_DIR} store:backups/zebu --include /[0-9]*/**`)
	g.write("/etc/systemd/system/zebu-backup.timer.d/override.conf",
		"[Timer]\nOnActiveSec=1\nAccuracySec=1\nRandomizedDelaySec=0")
	g.sh(`install -d -o zebu /srv/store
		zebu cli create /protected secret digest:user:smGaoVKd/cQkjm7b88GyorAUz20=:r
		systemctl enable --now zebu-backup.timer`)
	g.await("journalctl -u zebu-backup | grep -E 'Finished|Failed'")
	g.sh("systemctl start zebu-backup; systemctl start zebu-backup")
	g.sh("echo kept $(ls -d /var/lib/zebu-backup/0* | wc -l)", "kept 2\n")
	g.sh("ls /srv/store/backups/zebu", "000001-", "000003-")

	step(g.t, "restore from the copy")
	g.sh(`systemctl stop zebu
		rm -r /var/lib/zebu/version-2
		cd /tmp
		sudo -u zebu rclone --config /etc/zebu/rclone.conf copy store:backups/zebu fetched
		sudo -u zebu zebu restore fetched --config /etc/zebu/zoo.cfg --new-clients
		systemctl start zebu`)
	g.sh("zebu cli get /kept; zebu cli ls /; "+patientEtcdctl+" get key",
		"znode-data", "protected", "etcd-data")
	g.sh("systemctl start zebu-backup")
}

func checkBackupPassword(g *guest) {
	step(g.t, "a backup needs a password only without the local socket")
	g.sh(firstScript(g.t, "security.md", "Add a password"))
	g.sh(`cat zoo.cfg >>/etc/zebu/zoo.cfg
		systemctl restart zebu
		systemctl start zebu-backup
		zebu backup /tmp/backup-of-root
		echo zebu.admin.socket=false >>/etc/zebu/zoo.cfg
		systemctl restart zebu
		! systemctl start zebu-backup`)
	g.sh(firstScript(g.t, "reference/backup.md", "A password for the timer"))
	g.sh("systemctl start zebu-backup")
}

// firstScript returns the first commands below a heading of the manual.
func firstScript(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(source + "/docs/" + page)
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)# " + regexp.QuoteMeta(heading) + "\n.*?```sh\n(.*?)```")
	match := block.FindSubmatch(text)
	require.NotNil(t, match, "%s has no commands in %q", page, heading)
	return string(match[1])
}

func checkRefusedStarts(g *guest) {
	step(g.t, "a wrong configuration")
	g.sh("cp /etc/zebu/zoo.cfg .; echo tickTime=x >>/etc/zebu/zoo.cfg; ! systemctl restart zebu")
	g.sh("systemctl show -p SubState,ExecMainStatus zebu", "SubState=failed\n", "Status=2\n")

	step(g.t, "a dataDir outside the sandbox")
	g.sh(`install -d -o zebu /srv/zk
		sed 's#^dataDir=.*#dataDir=/srv/zk#' zoo.cfg >/etc/zebu/zoo.cfg
		! systemctl restart zebu`)
	g.sh("systemctl stop zebu; cp zoo.cfg /etc/zebu; journalctl --sync")
	g.sh("journalctl -t zebu -p warning", "tickTime", "ReadWritePaths")

	step(g.t, "a missing disk")
	g.sh(`echo 'LABEL=data /var/lib/zebu ext4 nofail,x-systemd.device-timeout=1' >>/etc/fstab
		systemctl daemon-reload
		! systemctl start zebu`, "dependency")
	g.sh("sed -i /LABEL=data/d /etc/fstab; systemctl daemon-reload")
}
