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

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
	"zebu/transport/peerport"
)

// cluster describes the cluster of this member at its first start.
type cluster struct {
	id     uint64
	config *quorum.Config
	self   proto.ServerID
	names  map[quorum.PeerAddr]string // from --initial-cluster
}

// checkUnused returns an error if the directory has files that a first start must not find.
func (m *Member) checkUnused() error {
	if misplaced := filenames.Dir(m.flags.DataDir); exists(misplaced) {
		return fmt.Errorf("%s has data of a zebu server: move it into %s", misplaced, m.path(""))
	}
	logs, _ := fs.Glob(os.DirFS(m.path("")), filenames.Version+"/"+filenames.Log+"*")
	hasMembers := exists(m.path(membersFile)) || secondcopy.Exists(m.path(membersFile))
	if logs != nil && hasMembers {
		return fmt.Errorf("%s is missing: restore it, or wipe this member with '%s'",
			m.path(stateFile), m.rejoinCommand())
	}
	return nil
}

// create prepares the directory at the first start. old is etcd's data, or nil.
func (m *Member) create(ctx context.Context, old *etcddir.Dir) error {
	if err := m.checkUnused(); err != nil {
		return err
	}
	hasData := exists(m.path(filenames.Version))
	var c *cluster
	var err error
	switch {
	case old != nil:
		m.state.Etcd = old.Fingerprint
		c, err = m.migrate(ctx, old, hasData)
	case hasData && m.flags.ForceNewCluster:
		c, err = m.newCluster(m.onlySelf())
	default:
		c, err = m.initialCluster(ctx, hasData)
	}
	if err != nil {
		return err
	}
	m.state.Forced = m.flags.ForceNewCluster
	return m.store(c)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// initialCluster returns the cluster of --initial-cluster. A member without data joins that cluster
// if it runs already.
func (m *Member) initialCluster(ctx context.Context, hasData bool) (*cluster, error) {
	members, err := m.namedMembers()
	if err != nil {
		return nil, err
	}
	// Start scripts omit the flag if they find this directory, in which etcd keeps its members.
	looksUsed := exists(filepath.Join(m.memberPath(), "wal"))
	if hasData && looksUsed && m.flags.MayOmitPeers {
		return nil, fmt.Errorf("%s has restored data, which lists no members: start once with "+
			"--initial-cluster=NAME=URL,..., even if this is the only one", m.path(""))
	}
	c, err := m.newCluster(members)
	if err != nil || hasData {
		return c, err
	}
	m.state.Joined, err = m.join(ctx, c)
	if err != nil || m.state.Joined {
		return c, err
	}
	if file := etcddir.TombstoneFile(m.memberPath()); file != "" {
		return nil, fmt.Errorf("%s has no data, and no running cluster was found to join: start "+
			"the other members first, put the data back, or follow the steps in the file %s. "+
			"To start empty, remove %s", m.path(""), file, m.memberPath())
	}
	m.state.Founded = len(members) == 1
	if !m.state.Founded {
		return c, nil
	}
	cfg, err := conf.LoadEtcdMember(m.flags.Server)
	if err != nil {
		return nil, err
	}
	return c, datadir.FoundEtcdCluster(cfg, m.log)
}

// namedMembers returns the members of --initial-cluster.
func (m *Member) namedMembers() (types.URLsMap, error) {
	f := m.flags
	if f.Discovery {
		return nil, errors.New("zebu does not discover members: list them in --initial-cluster")
	}
	if _, ok := f.InitialCluster[f.Name]; !ok {
		return nil, fmt.Errorf("--initial-cluster has no member with the --name %q", f.Name)
	}
	if own := f.InitialCluster[f.Name]; own.String() != f.AdvertisePeer.String() {
		m.log.Warn("--initial-advertise-peer-urls differs from --initial-cluster, which takes "+
			"precedence",
			zap.Stringer("peerURLs", own))
	}
	return f.InitialCluster, nil
}

// onlySelf returns a list of members with only this one.
func (m *Member) onlySelf() types.URLsMap {
	f := m.flags
	if own, ok := f.InitialCluster[f.Name]; ok {
		return types.URLsMap{f.Name: own}
	}
	return types.URLsMap{f.Name: f.AdvertisePeer}
}

// newCluster numbers the members in the order of their names. The id of the cluster depends on the
// result, so members with different numbers cannot connect.
func (m *Member) newCluster(members types.URLsMap) (*cluster, error) {
	f := m.flags
	c := &cluster{config: &quorum.Config{}, names: map[quorum.PeerAddr]string{}}
	for i, name := range slices.Sorted(maps.Keys(members)) {
		addrs, err := m.peerAddrs(members[name], len(members) == 1)
		if err != nil {
			return nil, fmt.Errorf("--initial-cluster or --initial-advertise-peer-urls: %w", err)
		}
		for _, a := range addrs {
			if _, taken := c.names[a]; taken {
				return nil, fmt.Errorf("--initial-cluster has %s:%d twice", a.Host, a.Quorum)
			}
			c.names[a] = name
		}
		id := proto.ServerID(i + 1)
		server := quorum.Member{ID: id, Addrs: addrs}
		m.keepSpelling(&server, members[name])
		c.config.Members = append(c.config.Members, server)
		if name == f.Name {
			c.self = id
		}
	}
	c.id = clusterID(f.Token, members)
	return c, nil
}

// clusterID depends only on flags, so that a member without data finds its cluster again. All
// releases must compute the same.
func clusterID(token string, members types.URLsMap) uint64 {
	sum := sha256.Sum256([]byte(token + "\n" + members.String()))
	return binary.BigEndian.Uint64(sum[:])
}

// peerAddrs returns the addresses of a member at the first start. etcd starts with any peer URL if
// it is alone, because nothing connects to it.
func (m *Member) peerAddrs(urls types.URLs, alone bool) ([]quorum.PeerAddr, error) {
	scheme := m.tls.Scheme()
	urls = slices.Clone(urls)
	for i := range urls {
		if u := &urls[i]; alone && u.Scheme != scheme && !etcdflags.IsUnix(*u) {
			m.log.Warn("using the scheme of --listen-peer-urls for the peer URL",
				zap.String("peerURL", u.String()), zap.String("scheme", scheme))
			u.Scheme = scheme
		}
	}
	return peerport.Addrs(urls, scheme)
}

// store writes the files that describe the cluster.
func (m *Member) store(c *cluster) error {
	if err := vfs.MkdirAllDurably(vfs.OS, m.path(""), 0o700); err != nil {
		return err
	}
	m.state.ClusterID = c.id
	for _, member := range c.config.Members {
		m.state.Members[member.ID] = attributes{Name: c.names[member.Addrs[0]]}
	}
	const head = "# zebu writes this file. Change the members with 'etcdctl member'.\n"
	err := errors.Join(m.write("myid", fmt.Sprintf("%d\n", c.self)), m.write(membersFile, head))
	if err != nil {
		return err
	}
	files := conf.DynamicFiles{Static: m.path(membersFile), ID: c.self}
	if err := files.Activate(c.config); err != nil {
		return err
	}
	return m.save()
}
