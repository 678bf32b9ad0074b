package fault

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// The ids of the members in the experiment. The damaged one wins an election among equals.
const (
	laggingID = 1
	lateID    = 2
	damagedID = 3
)

// experiment is an ensemble, and the files with which each of its cases begins.
type experiment struct {
	*peertest.Ensemble
	layout
	saved   map[int]savedDir
	lagging savedDir          // the files of the lagging member before the last writes
	want    map[string]string // see readData
}

// newExperiment writes a history of several epochs. Only the first ones have snapshots, so a start
// needs several logs.
func newExperiment(t *testing.T, l layout) *experiment {
	x := &experiment{
		Ensemble: peertest.NewEmptyEnsemble(t, "tickTime=200", "initLimit=50", "syncLimit=25",
			"preAllocSize=64", "maxSessionTimeout=60000", "snapCount=30"),
		layout: l,
		saved:  map[int]savedDir{},
	}
	x.addMembers()
	for _, epoch := range []string{"a", "b", "c"} {
		x.Start(laggingID, lateID, damagedID)
		if x.readOnlyConfig && epoch == "a" {
			wait.NoError(t, "a third voter", func() error {
				return reconfigure(x.Member(damagedID), voterLines(x.Members))
			})
			// The new voter connects again, and the first etcd write needs all members.
			x.AwaitMode(lateID, "follower")
		}
		x.write(epoch)
		for _, m := range x.Members {
			x.Stop(m.ID)
		}
		x.endSnapshots()
	}
	x.Start(laggingID, lateID, damagedID)
	x.write("d")
	x.lagging = x.saveRunning(x.Member(laggingID))
	x.write("e")
	wait.NoError(t, "the data", func() (err error) {
		x.want, err = readData(t, x.Member(damagedID))
		return err
	})
	x.AwaitSameZxid()
	x.saveAll()
	return x
}

func (x *experiment) addMembers() {
	zebu := peertest.Zebu(x.T)
	x.Properties = []string{peertest.SuperDigest}
	x.Standalone, x.KeepConfig = x.etcdFlags, true
	for range 3 {
		m := x.AddServer(zebu)
		m.EtcdPort = peertest.FreePort(x.T)
		m.Lines = []string{"reconfigEnabled=true", "etcd.clientPortAddress=" + m.ClientHost}
		if x.etcdFlags {
			m.Factory = etcdFactory{zebu.Binary, x.Ensemble, m, func() bool { return false }}
			m.Lines = []string{peers.NoDataDir}
		}
		if x.readOnlyConfig {
			m.Observer = m.ID == lateID
			// Root ignores permissions, but cannot replace a directory with a file either.
			for _, name := range []string{"zoo.cfg.bak", "zoo.cfg.dynamic.next"} {
				require.NoError(x.T, savedFile{}.write(filepath.Join(m.Dir, name, "obstacle")))
			}
		}
	}
}

// endSnapshots gives the stopped members the default of snapCount.
func (x *experiment) endSnapshots() {
	for _, m := range x.Members {
		path := filepath.Join(m.Dir, "zoo.cfg")
		text, err := os.ReadFile(path)
		require.NoError(x.T, err)
		require.NoError(x.T, os.WriteFile(path, bytes.ReplaceAll(text, []byte("snapCount=30"), nil), 0o600))
	}
}

// write adds znodes, and etcd keys with values for Badger, for a segment and for a file each.
func (x *experiment) write(prefix string) {
	m := x.Member(damagedID)
	etcd := dialEtcd(x.T, m.EtcdAddr())
	defer etcd.Close()
	sizes := append([]int{420 << 10}, slices.Repeat([]int{100, 1000}, 15)...)
	require.NoError(x.T, peertest.WithSession(m, func(c *peertest.RawClient) error {
		for i, size := range sizes {
			name := fmt.Sprintf("%s%s%02d", dataPrefix, prefix, i)
			value := strings.Repeat(name, size/len(name))
			if _, err := etcd.Put(x.T.Context(), name, value); err != nil {
				return err
			}
			if _, err := c.Create(name, value[:90], 0, peertest.OpenACL); err != nil {
				return err
			}
		}
		return nil
	}))
	x.AwaitSameZxid()
}

// saveRunning returns the files that a crash of an idle member would leave.
func (x *experiment) saveRunning(m *peertest.Member) savedDir {
	require.NoError(x.T, m.Server.Signal(peers.SIGSTOP))
	saved, err := saveDir(m.Dir)
	require.NoError(x.T, err)
	require.NoError(x.T, m.Server.Signal(peers.SIGCONT))
	return saved
}

// saveAll ends the members. The leader is the last one, so that no further epoch begins.
func (x *experiment) saveAll() {
	leader := x.Leader()
	followers := slices.DeleteFunc(x.Running(), func(id int) bool { return id == leader })
	for _, id := range append(followers, leader) {
		if x.crashes {
			x.Kill(id)
		} else {
			x.Stop(id)
		}
		var err error
		x.saved[id], err = saveDir(x.Member(id).Dir)
		require.NoError(x.T, err)
	}
}

// dataPrefix begins the names of the znodes and keys that are written before the damage.
const dataPrefix = "/data-"

// readData returns these znodes and keys as a member serves them, and the cluster that it reports.
func readData(t *testing.T, m *peertest.Member) (map[string]string, error) {
	c, err := peertest.ConnectRawWithin(m.Addr(), newSessionRequest(), callLimit)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	data, err := peertest.DumpTree(c)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(data, func(path, _ string) bool { return !strings.HasPrefix(path, dataPrefix) })
	if _, err := c.Call(proto.OpCloseSession, nil); err != nil {
		return nil, err
	}
	etcd := dialEtcd(t, m.EtcdAddr())
	defer etcd.Close()
	ctx, cancel := context.WithTimeout(t.Context(), callLimit)
	defer cancel()
	keys, err := etcd.Get(ctx, dataPrefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	for _, kv := range keys.Kvs {
		data["key "+string(kv.Key)] = fmt.Sprint(kv.ModRevision, sha256.Sum256(kv.Value))
	}
	list, err := etcd.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range list.Members {
		data[fmt.Sprint("member ", o.ID)] = fmt.Sprint(list.Header.ClusterId, o.Name, o.PeerURLs)
	}
	return data, nil
}

// differences returns the names whose data is missing, additional or changed.
func differences(got, want map[string]string) []string {
	all := maps.Clone(want)
	maps.Copy(all, got)
	maps.DeleteFunc(all, func(name, _ string) bool { return got[name] == want[name] })
	return slices.Sorted(maps.Keys(all))
}
