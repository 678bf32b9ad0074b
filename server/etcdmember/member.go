// Package etcdmember manages the data directory of a server that is started with etcd's flags.
//
// zebu's files are in the subdirectory "zebu" of --data-dir:
//
//	version-2     snapshots, logs and keys, as in every data directory
//	myid          the id of this member
//	members.cfg*  the server lines; a reconfiguration replaces them, and removes the old ones
//	cluster.json  the id of the cluster, its members' names and client URLs, certificate paths
//	copy.*        second copies of the three above, from which a start restores a damaged one
//	duplicate     if it exists, the reason why this cluster must not run beside another one
//
// Only the active members.cfg.dynamic.* is kept, and those that a before-recovery.* refers to.
//
// The first start writes cluster.json last. From then on the flags --initial-* have no effect.
//
// That start forms a cluster, joins one, or imports what package etcddir reads from etcd's files.
// The server is always a member of an ensemble, so that it can grow. Package etcdflags has the
// table of etcd's flags, and package peerport carries elections and ZAB on the one port of the peer
// URL.
//
// A cutover takes the members from etcd's own list, or from its snapshot file and WAL. It ignores
// removed members that remain in the database of etcd 3.4 and 3.5 after a restore or
// --force-new-cluster.
package etcdmember

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/secondcopy"
	"zebu/proto"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
	"zebu/transport/peerport"
)

const (
	stateFile   = datadir.EtcdClusterFile
	membersFile = "members.cfg"
)

// ErrRemoved means that the cluster no longer has this member. The text is etcd's.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

// state is the content of cluster.json.
type state struct {
	ClusterID uint64 `json:"clusterID,string"`
	// Joined means that the cluster existed before this directory. The member may have lost an
	// earlier directory, so it must not vote before it has the state of a leader.
	Joined bool `json:"joined,omitempty"`
	// Founded means that this member has formed the cluster alone and without data.
	Founded bool `json:"founded,omitempty"`
	// Forced means that --force-new-cluster has had its effect, and was set at each start since.
	Forced bool `json:"forced,omitempty"`
	// Etcd is the fingerprint that etcd's data had at the first start.
	Etcd string `json:"etcd,omitempty"`
	// Imported describes the keys after the import. If it is nil, etcd's database counts.
	Imported *etcddir.Summary `json:"imported,omitempty"`
	// V2 is nil until etcd's data has been searched for keys of the v2 API.
	V2      *v2Summary                    `json:"v2Keys,omitempty"`
	Members map[proto.ServerID]attributes `json:"members"`
	// LastStart is nil if only zebu up to 0.3.0 has used the directory.
	LastStart *lastStart `json:"lastStart,omitempty"`
}

// Member is a member whose data directory is ready.
type Member struct {
	Config *conf.Config
	// Keys are the keys that a cutover has loaded for the server, or nil. Users has their users.
	Keys  *replicastore.OpenKeys
	Users *etcdauth.Keeper
	// Retirement is nil unless etcd could still start here.
	Retirement *Retirement

	flags *etcdflags.Flags
	tls   *peerport.TLS
	log   *zap.Logger

	cutover *Cutover // set only during [Cutover.Open]

	mu    sync.Mutex // guards state.Members and the file
	state state
}

// Open prepares the data directory if this is the first start, and reads it.
func Open(
	ctx context.Context, f *etcdflags.Flags, t *peerport.TLS, log *zap.Logger,
) (*Member, error) {
	return newMember(f, t, log).open(ctx)
}

func newMember(f *etcdflags.Flags, t *peerport.TLS, log *zap.Logger) *Member {
	m := &Member{flags: f, tls: t, log: log}
	m.state.Members = map[proto.ServerID]attributes{}
	return m
}

func (m *Member) open(ctx context.Context) (*Member, error) {
	if err := m.checkDuplicate(); err != nil {
		return nil, err
	}
	old, err := m.openEtcdData()
	if err != nil {
		return nil, err
	}
	defer old.Close()
	mayBeCleared := old == nil && exists(m.path(stateFile))
	switch err = m.load(); {
	case errors.Is(err, fs.ErrNotExist):
		m.reportV2Keys(old)
		err = m.create(ctx, old)
	case err == nil && old != nil && old.Fingerprint == m.state.Etcd:
		if searched := m.reportV2Keys(old); searched {
			_ = m.save() // otherwise the next start searches again
		}
	}
	if err != nil {
		return nil, err
	}
	if err := m.checkEtcdData(old); err != nil {
		return nil, err
	}
	if err := m.loadConfig(); err != nil {
		m.recordStart() // 'zebu rejoin' needs that
		return nil, err
	}
	if err := m.applyForce(ctx); err != nil {
		return nil, err
	}
	m.recordStart()
	if mayBeCleared {
		if err := m.checkOtherCluster(ctx); err != nil {
			return nil, err
		}
	}
	m.keepEtcdOut(old)
	return m, nil
}

// openEtcdData returns nil if there is no data of etcd.
func (m *Member) openEtcdData() (*etcddir.Dir, error) {
	old, err := etcddir.Open(m.flags.DataDir, m.flags.WALDir)
	if err != nil && !errors.Is(err, etcddir.ErrRunning) && exists(m.path(stateFile)) {
		err = fmt.Errorf("%w. To continue with zebu's data in %s, move %s away",
			err, m.path(""), m.etcdPath())
	}
	return old, err
}

func (m *Member) loadConfig() (err error) {
	options := m.flags.Server
	options.MembersFile = m.path(membersFile)
	if m.Config, err = conf.LoadEtcdMember(options); err != nil {
		return err
	}
	if q := &m.Config.Quorum; q.Config.Member(q.ServerID) == nil {
		return m.RemovedError()
	}
	m.Config.Log.AutoCreateDB = !m.state.Joined && !etcddir.IsTombstone(m.memberPath())
	return nil
}

// ClusterID returns the id that all members of the cluster share.
func (m *Member) ClusterID() uint64 { return m.state.ClusterID }

func (m *Member) path(name string) string {
	return filepath.Join(filenames.MemberDir(m.flags.DataDir), name)
}

func (m *Member) load() error {
	data, err := secondcopy.Read(m.path(stateFile))
	if err != nil {
		return err
	}
	if json.Unmarshal(data, &m.state) != nil || m.state.ClusterID == 0 || m.state.Members == nil {
		return fmt.Errorf("%s is corrupt: restore it, or wipe this member with '%s'",
			m.path(stateFile), m.rejoinCommand())
	}
	return nil
}

func (m *Member) save() error {
	data, err := json.MarshalIndent(m.state, "", "  ")
	if err != nil {
		return err
	}
	return m.write(stateFile, string(data)+"\n")
}

// write replaces a file atomically and durably, and keeps a second copy.
func (m *Member) write(name, content string) error {
	return secondcopy.Write(m.path(name), []byte(content), 0o600)
}
