package etcdmember

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/etcddir"
	"zebu/internal/peerport"
	"zebu/internal/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server"
)

// cluster describes the cluster of this member at its first start.
type cluster struct {
	id     uint64
	config *quorum.Config
	self   proto.ServerID
	names  map[quorum.PeerAddr]string // from --initial-cluster
}

// create prepares the directory at the first start. old is etcd's data, or nil.
func (m *Member) create(ctx context.Context, old *etcddir.Dir) error {
	if misplaced := filepath.Join(m.flags.DataDir, "version-2"); exists(misplaced) {
		return fmt.Errorf("%s has data of a zebu server: move it into %s", misplaced, m.path(""))
	}
	hasData := exists(m.path("version-2"))
	if logs, _ := fs.Glob(os.DirFS(m.path("")), "version-2/log.*"); logs != nil && exists(m.path(membersFile)) {
		return fmt.Errorf("%s is missing: restore it, or replace this member", m.path(stateFile))
	}
	c, err := m.initialCluster()
	switch {
	case err != nil:
	case old != nil:
		m.state.Etcd = old.Fingerprint
		err = m.migrate(old, hasData)
	case !hasData:
		m.state.Joined, err = m.join(ctx, c)
	}
	if err != nil {
		return err
	}
	return m.store(c)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// initialCluster numbers the members of --initial-cluster in the order of their names. The id of
// the cluster depends on the result, so members with different numbers cannot connect.
func (m *Member) initialCluster() (*cluster, error) {
	f := m.flags
	if f.Discovery {
		return nil, errors.New("zebu does not discover members: list them in --initial-cluster")
	}
	if _, ok := f.InitialCluster[f.Name]; !ok {
		return nil, fmt.Errorf("--initial-cluster has no member with the --name %q", f.Name)
	}
	if own := f.InitialCluster[f.Name]; own.String() != f.AdvertisePeer.String() {
		m.log.Warn("--initial-advertise-peer-urls differs from --initial-cluster, which counts",
			zap.Stringer("peerURLs", own))
	}
	c := &cluster{config: &quorum.Config{}, names: map[quorum.PeerAddr]string{}}
	for i, name := range slices.Sorted(maps.Keys(f.InitialCluster)) {
		addrs, err := peerport.Addrs(f.InitialCluster[name], m.tls.Scheme())
		if err != nil {
			return nil, fmt.Errorf("--initial-cluster: %w", err)
		}
		for _, a := range addrs {
			if _, taken := c.names[a]; taken {
				return nil, fmt.Errorf("--initial-cluster has %s:%d twice", a.Host, a.Quorum)
			}
			c.names[a] = name
		}
		id := proto.ServerID(i + 1)
		c.config.Members = append(c.config.Members, quorum.Member{ID: id, Addrs: addrs})
		if name == f.Name {
			c.self = id
		}
	}
	sum := sha256.Sum256([]byte(f.Token + "\n" + f.InitialCluster.String()))
	c.id = binary.BigEndian.Uint64(sum[:])
	return c, nil
}

// migrate imports etcd's data, unless the directory has been created from a snapshot.
//
// The flags do not show how many members etcd had: kubeadm's first member always names only itself.
// If it continued alone, there would be two clusters.
func (m *Member) migrate(old *etcddir.Dir, fromSnapshot bool) error {
	writes, err := old.ReadLog()
	if err != nil {
		return err
	}
	named := len(m.flags.InitialCluster)
	switch {
	case fromSnapshot && named < len(old.Members):
		return fmt.Errorf("etcd had %d members, but --initial-cluster names %d. Start each member with "+
			"--initial-cluster=%s. If you want fewer members, move %s away", len(old.Members), named,
			initialClusterOf(old), filepath.Join(m.flags.DataDir, "member"))
	case fromSnapshot:
		return nil
	case len(old.Members) > 1:
		return fmt.Errorf(multiMemberMessage, m.flags.DataDir, m.path(""), initialClusterOf(old))
	case named > 1:
		return fmt.Errorf(multiMemberMessage, m.flags.DataDir, m.path(""), m.flags.InitialCluster)
	}
	return m.importEtcd(old, writes)
}

func (m *Member) importEtcd(old *etcddir.Dir, writes []mvcc.Record) error {
	cfg, err := conf.LoadEtcdMember(m.flags.Server)
	if err != nil {
		return err
	}
	m.log.Info("importing etcd's data", zap.String("from", old.Database), zap.Int("logEntries", len(writes)))
	made, err := server.ImportEtcdMember(cfg, old.Database, writes, m.log)
	if err != nil {
		return err
	}
	m.log.Info("imported etcd's data; etcd's files will not get later writes",
		zap.Int64("keys", made.Keys), zap.Int64("revision", made.Revision), zap.Int64("leases", made.Leases))
	return nil
}

const multiMemberMessage = `%s has the data of one of several etcd members. Nothing was changed.
zebu cannot join etcd's cluster, so all members must move together:
  1. Stop all clients, and take one snapshot: etcdctl snapshot save etcd.db
  2. Stop all etcd members.
  3. For each member, with that same file: zebu datadir from-etcd etcd.db %s
  4. Start each member with --initial-cluster=%s`

func initialClusterOf(old *etcddir.Dir) string {
	var list []string
	for _, member := range old.Members {
		for _, u := range member.PeerURLs {
			list = append(list, member.Name+"="+u)
		}
	}
	slices.Sort(list)
	return strings.Join(list, ",")
}

// store writes the files that describe the cluster.
func (m *Member) store(c *cluster) error {
	if err := os.MkdirAll(m.path(""), 0o700); err != nil {
		return err
	}
	m.state.ClusterID = c.id
	for _, member := range c.config.Members {
		m.state.Members[member.ID] = attributes{Name: c.names[member.Addrs[0]]}
	}
	err := errors.Join(vfs.OS.SyncDir(m.flags.DataDir), m.write("myid", fmt.Sprintf("%d\n", c.self)),
		m.write(membersFile, "# zebu writes this file. Change the members with 'etcdctl member'.\n"))
	if err != nil {
		return err
	}
	if err := (conf.DynamicFiles{Static: m.path(membersFile), ID: c.self}).Activate(c.config); err != nil {
		return err
	}
	return m.save()
}
