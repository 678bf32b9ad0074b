package etcdmember

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/storage/inuse"
	"zebu/storage/repair"
	"zebu/transport/peerport"
)

func (m *Member) rejoinCommand() string {
	return "zebu rejoin --data-dir " + terminal.ShellWord(ui.AbsPath(m.flags.DataDir))
}

// ErrNoDirectory means that a --data-dir has none of zebu's files.
var ErrNoDirectory = errors.New("is not the --data-dir of 'zebu etcd'. A member that has lost " +
	"its directory can simply be started, after 'etcdctl member add' if it was removed from the " +
	"cluster")

// Rejoining is a stopped member for 'zebu rejoin'. A member is known by its peer URLs, because it
// gets a new id when it is added again.
type Rejoining struct {
	Name     string // "" if it is unknown
	PeerURLs []string
	Learner  bool
	// Cluster is the result of [Rejoining.Find].
	Cluster recovery.Ensemble

	m         *Member
	clusterID uint64 // that of Cluster
}

// OpenRejoining reads what is left of a --data-dir. peerURLs, if there are any, replace those in it.
func OpenRejoining(dataDir string, peerURLs []string) (r *Rejoining, err error) {
	m := newStopped(dataDir)
	if !exists(m.path("")) {
		return nil, fmt.Errorf("%s %w", dataDir, ErrNoDirectory)
	}
	if err := cmp.Or(vfs.CheckDir(m.path("")), inuse.Check(m.path(""))); err != nil {
		return nil, err
	}
	if err := m.load(); errors.Is(err, fs.ErrPermission) {
		return nil, err
	} else if err != nil {
		m.state = state{}
	}
	if m.Config, err = conf.LoadEtcdMember(m.flags.Server); err != nil {
		m.Config = &conf.Config{File: m.path(membersFile), DataDir: m.path(""), DataLogDir: m.path("")}
		m.Config.Etcd.Member, m.Config.Quorum.ServerID = true, proto.NoServer
	}
	if err := m.loadPeerTLS(); err != nil {
		return nil, err
	}
	r = &Rejoining{m: m, Name: m.state.Members[m.Config.Quorum.ServerID].Name}
	last := m.state.LastStart
	// After an interruption, myid and the server lines may be of different clusters.
	if self := m.self(); self != nil && (last == nil || !repair.IsInterrupted(m.Config)) {
		r.PeerURLs, r.Learner = m.peerURLs(self), isLearner(self)
	} else if last != nil {
		r.PeerURLs, r.Learner = last.PeerURLs, last.Learner
	}
	if len(peerURLs) > 0 {
		r.PeerURLs = peerURLs
	}
	if len(m.usableAddrs(r.PeerURLs)) == 0 {
		return nil, fmt.Errorf("the peer URL of this member is unknown: specify it with "+
			"--peer-urls %s://HOST:PORT", m.tls.Scheme())
	}
	return r, nil
}

// Self returns this member's line in the cluster that Find has found, or nil.
func (r *Rejoining) Self() *quorum.Member {
	if r.Cluster.Config == nil {
		return nil
	}
	return memberAt(r.Cluster.Config, r.m.usableAddrs(r.PeerURLs))
}

func memberAt(c *quorum.Config, own []quorum.PeerAddr) *quorum.Member {
	for i, member := range c.Members {
		if slices.ContainsFunc(member.Addrs, func(a quorum.PeerAddr) bool {
			return slices.Contains(own, a)
		}) {
			return &c.Members[i]
		}
	}
	return nil
}

// Find sets r.Cluster, and returns an error unless a quorum serves without this member. If there
// are peerURLs, it takes the cluster of these members, whatever its id. Otherwise it asks those
// that the directory names.
func (r *Rejoining) Find(ctx context.Context, peerURLs []string) error {
	m := r.m
	addrs := m.usableAddrs(peerURLs)
	if len(peerURLs) == 0 {
		earlier, _ := m.earlierMember()
		addrs = append(allAddrs(&m.Config.Quorum.Config), m.usableAddrs([]string{earlier})...)
		r.clusterID = cmp.Or(r.clusterID, m.state.ClusterID)
	}
	failures := r.ask(ctx, addrs)
	if r.Cluster.Config != nil { // it may have members that the directory lacks
		failures = r.ask(ctx, allAddrs(r.Cluster.Config))
	}
	id := proto.NoServer
	if self := r.Self(); self != nil {
		id = self.ID
	}
	err := r.Cluster.CheckRejoin(id)
	if err != nil && !r.Cluster.Serving.Has(id) {
		err = errors.Join(err, cmp.Or(m.lacksCertificates(failures), failures))
	}
	return cmp.Or(ctx.Err(), err)
}

func allAddrs(c *quorum.Config) (addrs []quorum.PeerAddr) {
	for _, member := range c.Members {
		addrs = append(addrs, member.Addrs...)
	}
	return addrs
}

// ask sets r.Cluster to the newest configuration of the members that have a leader. It returns why
// other members have not answered.
func (r *Rejoining) ask(ctx context.Context, addrs []quorum.PeerAddr) error {
	own := r.m.usableAddrs(r.PeerURLs)
	isOwn := func(a quorum.PeerAddr) bool { return slices.Contains(own, a) }
	answers, failures := r.m.ask(ctx, slices.DeleteFunc(slices.Clone(addrs), isOwn))
	original, _ := r.m.ask(ctx, own) // it answers if this directory is a copy
	maps.Copy(answers, original)
	maps.DeleteFunc(answers, func(_ quorum.PeerAddr, a peerport.Cluster) bool {
		return !a.HasLeader || a.Self == proto.NoServer || (r.clusterID != 0 && a.ID != r.clusterID)
	})
	r.Cluster = recovery.Ensemble{}
	newest, err := newestCluster(answers)
	if newest == nil {
		return errors.Join(err, failures)
	}
	r.clusterID, r.Cluster.Config = newest.id, newest.config
	for _, answer := range answers {
		if answer.ID == newest.id {
			r.Cluster.Serving.Add(answer.Self)
		}
	}
	return failures
}

// ClusterID returns the id of the cluster that Find has found.
func (r *Rejoining) ClusterID() uint64 { return r.clusterID }

// ClientURLs returns those of the members that serve.
func (r *Rejoining) ClientURLs(ctx context.Context) (urls []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, id := range r.Cluster.Serving.IDs() {
		if member := r.Cluster.Config.Member(id); member != nil {
			all, _ := peerport.AskClientURLs(ctx, r.m.tls, member.Addrs[0]) // others may answer
			urls = append(urls, all[id]...)
		}
	}
	return urls
}

// Empty empties the member, and gives it the identity that it has in the cluster. It returns the
// directories with the old files. Only a dry run is possible while the cluster lacks the member.
func (r *Rejoining) Empty(dryRun bool) (kept []string, err error) {
	o := repair.EmptyOptions{DryRun: dryRun}
	if !r.IsConfigured() {
		o.Configure = r.configure
	}
	return repair.Empty(r.m.Config, o)
}

// IsConfigured reports whether the directory has the identity and the members of r.Cluster.
func (r *Rejoining) IsConfigured() bool {
	m, self := r.m, r.Self()
	q := &m.Config.Quorum
	earlier, err := m.earlierMember()
	mayBeDuplicate := earlier != "" || err != nil
	return self != nil && self.ID == q.ServerID && m.state.ClusterID == r.clusterID &&
		m.state.Joined && !mayBeDuplicate && q.LastSeen == nil &&
		q.Config.String() == r.Cluster.Config.String()
}

// configure writes the files that a first start would write when it joins. The state comes first,
// because the next run takes the peer URLs from there if this one is interrupted.
func (r *Rejoining) configure() error {
	m := r.m
	last := cmp.Or(m.state.LastStart, &lastStart{})
	last.PeerURLs, last.Learner = r.PeerURLs, r.Learner
	m.state.ClusterID, m.state.LastStart = r.clusterID, last
	m.state.Joined, m.state.Founded = true, false
	m.state.Members = map[proto.ServerID]attributes{}
	if err := m.save(); err != nil {
		return err
	}
	for _, name := range []string{duplicateFile, membersFile + ".dynamic.next"} {
		if err := secondcopy.Remove(m.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	self := r.Self()
	names := map[quorum.PeerAddr]string{self.Addrs[0]: r.Name}
	return m.store(&cluster{id: r.clusterID, config: r.Cluster.Config, self: self.ID, names: names})
}

// RejoinIfAddedAgain empties a removed member if the cluster has a new one with its peer URLs, and
// reports whether it has done so. That completes the replacement of an operator who has deleted
// only etcd's own directory "member".
func RejoinIfAddedAgain(ctx context.Context, f *etcdflags.Flags, log *zap.Logger) bool {
	if !f.Existing {
		return false
	}
	r, err := OpenRejoining(f.DataDir, nil)
	if err != nil || r.Find(ctx, nil) != nil {
		return false
	}
	if self := r.Self(); self == nil || self.ID == r.m.Config.Quorum.ServerID {
		return false
	}
	kept, err := r.Empty(false)
	if err != nil {
		log.Warn("cannot wipe this re-added member", zap.Error(err))
		return false
	}
	log.Warn("this member was removed, and has been added again: it joins without its old data",
		zap.Strings("oldFiles", kept))
	return true
}
