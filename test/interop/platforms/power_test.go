package platforms

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// These servers run beside [threeMembers].
const (
	standaloneID = 4
	controlID    = 5 // it does not sync its log
)

// TestPowerCuts kills a guest and the cache of its disk while servers acknowledge writes.
func TestPowerCuts(t *testing.T) {
	needInstalled(t, "nbdkit")
	image, zebu := guestImage(t), zebuFor(t, "linux", "amd64")
	isolate(t, func() {
		g, disk := newGuest(t, image, zebu), newDataDisk(t)
		defer g.logOnFailure("tail -n 20 /run/*.log; ls /mnt/*/version-2/etcd/*")
		ensemble, standalone := bothAPIs(guestIP, 1), bothAPIs(guestIP, standaloneID)
		padded := standalone[1]
		padded.dial = dialPaddedKeys
		ledgers := slices.Concat(ensemble, standalone)
		control := bothAPIs(guestIP, controlID)[0]

		cutPower := powerOn(g, disk)
		cutAfter := func(script string, ledgers ...*ledger) {
			crashUnderLoad(t, ledgers, func() {
				g.sh(fmt.Sprintf("cd /mnt/%d/version-2/etcd/0; %s", standaloneID, script))
				step(t, "cut the power")
				cutPower()
			})
			cutPower = powerOn(g, disk)
		}
		startFromDisk(g, controlID)
		// The control could not start again without its first snapshot and its log.
		g.await("zebu cli --server " + control.addr + " set / first; sync")
		cutAfter("until test -e 000001.sst; do sleep 0.1; done", append(ledgers, control)...)
		requireLoss(g, control)
		// Four of Badger's tables make a merge due. It writes the fifth, and removes the first.
		cutAfter("until test -e 000005.sst; do sleep 0.1; done", padded)
		cutAfter("while test -e 000001.sst; do sleep 0.1; done", ledgers...)

		// No entry is written twice, so a loss at any of the cuts shows here.
		requireNoLoss(t, standalone)
		requireNoLossOnMembers(t, guestIP, ensemble)
	})
}

// newDataDisk returns a file with ext4, which has a folder for each server.
func newDataDisk(t *testing.T) string {
	dir, disk := t.TempDir(), t.TempDir()+"/data.img"
	for id, lines := range map[int]string{
		1:            threeMembers,
		2:            threeMembers,
		3:            threeMembers,
		standaloneID: "",
		controlID:    "forceSync=no\nsnapCount=100000\n",
	} {
		folder := fmt.Sprint("/", id)
		write(t, dir+folder+"/myid", fmt.Sprint(id))
		write(t, dir+folder+"/zoo.cfg", serverConfig(id, "/mnt"+folder)+lines)
	}
	run(t, "mke2fs", "-q", "-t", "ext4", "-d", dir, disk, "6G")
	return disk
}

// powerOn boots the guest, and starts all servers except the control.
//
// A kill of qemu alone would keep the writes that the guest has sent but not flushed. nbdkit's
// cache loses them, as that of a disk does.
func powerOn(g *guest, disk string) (cutPower func()) {
	socket := g.t.TempDir() + "/nbd"
	cache := start(g.t, "nbdkit", "--foreground", "--unix", socket, "--pidfile", socket+".pid",
		"--filter=cache", "file", disk, "cache=writeback", "cache-min-block-size=4096")
	await(g.t, "test", "-s", socket+".pid")
	g.boot("/usr/sbin/sshd -D", "-drive", "if=virtio,format=raw,file=nbd:unix:"+socket)
	g.sh("mount /dev/vdb /mnt")
	for id := 1; id <= standaloneID; id++ {
		startFromDisk(g, id)
	}
	return func() {
		cache.cmd.Process.Kill()
		g.qemu.kill()
		g.ssh.Close()
	}
}

func startFromDisk(g *guest, id int) {
	g.sh(fmt.Sprintf(`id=%d
		(zebu server /mnt/$id/zoo.cfg || touch /run/$id.failed) &>/run/$id.log &`, id))
}

// requireLoss checks that the control lacks writes, or refuses to start because of its log.
// Otherwise the cuts would show nothing.
func requireLoss(g *guest, control *ledger) {
	startFromDisk(g, controlID)
	hasFailed := fmt.Sprintf("test -e /run/%d.failed", controlID)
	g.await(hasFailed + " || zebu status --server " + control.addr)
	if _, err := g.try(hasFailed); err == nil {
		reason := g.sh(fmt.Sprintf("tail -n 1 /run/%d.log", controlID), "/log.")
		g.t.Log("the control does not start:", reason)
	} else if len(control.lost(g.t)) == 0 {
		g.t.Fatal("the server with forceSync=no has lost no writes, want some")
	}
}

// paddedKeys adds many small keys to each entry. Only small values fill Badger's tables.
type paddedKeys struct{ keys }

const paddingKeys = 100

func padding(n int64) []byte { return fmt.Appendf(nil, "%200d", n) }

func dialPaddedKeys(addr string) (store, error) {
	s, err := dialKeys(addr)
	return paddedKeys{s.(keys)}, err
}

func (s paddedKeys) put(n int64) error {
	puts := []clientv3.Op{clientv3.OpPut(key(n), string(value(n)))}
	for i := range paddingKeys {
		puts = append(puts, clientv3.OpPut(fmt.Sprint(key(n), "/", i), string(padding(n))))
	}
	_, err := s.do(clientv3.OpTxn(nil, puts, nil))
	return err
}

func (s paddedKeys) get(n int64) ([]byte, error) {
	end := clientv3.GetPrefixRangeEnd(key(n) + "/")
	reply, err := s.do(clientv3.OpGet(key(n), clientv3.WithRange(end), clientv3.WithSerializable()))
	if err != nil || len(reply.Get().Kvs) != 1+paddingKeys {
		return nil, err
	}
	for _, kv := range reply.Get().Kvs[1:] {
		if !bytes.Equal(kv.Value, padding(n)) {
			return nil, nil
		}
	}
	return reply.Get().Kvs[0].Value, nil
}
