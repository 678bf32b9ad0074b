package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/text/terminal"
	"zebu/mvcc"
	"zebu/quorum"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
)

// migrate returns the cluster of a directory with etcd's data. It imports that data, unless zebu's
// directory has been created from a snapshot.
//
// The flags do not show how many members etcd had: kubeadm's first member always names only itself.
// If it continued alone, there would be two clusters.
func (m *Member) migrate(
	ctx context.Context, old *etcddir.Dir, fromSnapshot bool,
) (*cluster, error) {
	writes, err := m.readLog(ctx, old)
	if err == nil && fromSnapshot {
		err = m.checkImportIsCurrent(ctx, old, writes)
	}
	if err != nil {
		return nil, err
	}
	roles := m.rolesAfter(old, fromSnapshot)
	if _, isLearner := roles.learners[old.Self]; isLearner {
		return m.migrateLearner(ctx, old, roles, fromSnapshot)
	}
	c, err := m.clusterOfVoters(ctx, old, roles, fromSnapshot)
	if err != nil {
		return nil, err
	}
	isAlone := len(c.config.Members) == 1
	m.addLearners(c, roles.learners)
	switch {
	case fromSnapshot:
		return c, nil
	case !old.Restored && !m.flags.ForceNewCluster:
		if caller, called := m.awaitCaller(ctx, c); called {
			return nil, fmt.Errorf("the cluster has grown since etcd wrote %[1]s: %[2]s is "+
				"another member. To join it, move %[1]s away", m.etcdPath(), m.peerURL(caller))
		}
	}
	if isAlone {
		m.keepPeerURLs(old, &c.config.Members[0])
	}
	return c, m.importEtcd(old, writes, !isAlone)
}

// clusterOfVoters returns the cluster without its learners. It changes no file, so a cutover also
// calls it while etcd serves.
func (m *Member) clusterOfVoters(
	ctx context.Context, old *etcddir.Dir, roles roles, fromSnapshot bool,
) (*cluster, error) {
	voters, err := m.votersAfter(ctx, old, roles, fromSnapshot)
	if err != nil {
		return nil, err
	}
	c, err := m.newCluster(voters)
	if err == nil && fromSnapshot && len(voters) > 1 {
		err = m.checkOwnEntry(roles, old.Self)
	}
	cutover := m.cutover
	if err != nil || cutover == nil || m.flags.ForceNewCluster {
		return c, err
	}
	// Only etcd's own members can replay its log.
	if cutover.knowsAllMembers && 2*len(roles.voters) <= len(voters) {
		return nil, fmt.Errorf("--initial-cluster names %d voters, but etcd has only %d, which "+
			"would have no quorum. Start each member with --initial-cluster=%s",
			len(voters), len(roles.voters), terminal.ShellWord(roles.initialCluster()))
	}
	if cutover.agreed != nil {
		c.id, err = m.agreedID(*cutover.agreed, roles, voters)
	}
	return c, err
}

// checkOwnEntry returns an error if the others would look for this member elsewhere. A migration
// can change names and addresses, so a difference from etcd's record is not enough.
func (m *Member) checkOwnEntry(roles roles, id uint64) error {
	f := m.flags
	own := f.InitialCluster[f.Name]
	self, isKnown := roles.voters[id]
	if !isKnown || hasURLOf(own, self) {
		return nil
	}
	isAdvertised := hasURLOf(own, etcddir.Member{PeerURLs: f.AdvertisePeer.StringSlice()})
	mayHaveMoved := isAdvertised && !m.cutover.isWaiting() // to the other member's machine
	for _, other := range roles.voters {
		if other.Name == f.Name && hasURLOf(own, other) && !mayHaveMoved {
			return fmt.Errorf("--name is %q, which is another member: %s is that of %q",
				f.Name, m.etcdPath(), self.Name)
		}
	}
	if isAdvertised || m.mayListenAt(m.usableAddrs(own.StringSlice())) {
		return nil
	}
	return fmt.Errorf("--initial-cluster has %q at %s, which is none of its peer URLs. Start each "+
		"member with --initial-cluster=%s. If the member moves to that address, also set it in "+
		"--initial-advertise-peer-urls", f.Name, own, terminal.ShellWord(roles.initialCluster()))
}

// checkNotForced returns an error if --force-new-cluster would split off this member. The caller
// knows that etcd serves or has been fenced, so it has not lost its quorum.
func (m *Member) checkNotForced(old *etcddir.Dir) error {
	others := splitRoles(old.Members, nil).voters
	delete(others, old.Self)
	if !m.flags.ForceNewCluster || len(others) == 0 {
		return nil
	}
	return fmt.Errorf("etcd has other voters, so --force-new-cluster would create a second "+
		"cluster beside them. Remove the flag. %s", m.fewerMembersAdvice())
}

// fewerMembersAdvice suggests dropping etcd's files only if the import has all their writes.
func (m *Member) fewerMembersAdvice() string {
	if m.cutover.isWaiting() {
		return "If you want fewer members, first remove the others from etcd"
	}
	return "If you want fewer members, keep the others stopped, and move " + m.etcdPath() + " away"
}

// agreedID returns the id that another member computes from its flags. etcd ignores both flags
// after its first start, so they can differ. The token has no other meaning, and is adopted.
func (m *Member) agreedID(other etcddir.Flags, roles roles, voters types.URLsMap) (uint64, error) {
	list, err := types.NewURLsMap(other.InitialCluster)
	list = roles.withoutLearners(list)
	if err != nil || list.String() != voters.String() {
		return 0, fmt.Errorf("--initial-cluster names the voters differently than on the member "+
			"where 'zebu fence-etcd' ran, so the two would reject each other. Start this member "+
			"with --initial-cluster=%s. If that list is wrong, and no member serves with zebu yet, "+
			"run 'etcdctl alarm disarm' on etcd, correct the list, and repeat 'zebu fence-etcd'",
			terminal.ShellWord(list.String()))
	}
	if other.Token != m.flags.Token {
		m.log.Warn("using the --initial-cluster-token of the member where 'zebu fence-etcd' ran. "+
			"Set it here too, so that this member can resync if it loses its data directory",
			zap.String("token", other.Token))
	}
	return clusterID(other.Token, voters), nil
}

// keepPeerURLs gives the only member the peer URLs that etcd has stored, unless the flags name
// some. etcd needs these flags only at its first start, so they may have been removed.
func (m *Member) keepPeerURLs(old *etcddir.Dir, self *quorum.Member) {
	stored := old.Members[old.Self].PeerURLs
	if slices.Equal(stored, m.peerURLs(self)) {
		return
	}
	kept := *self
	err := m.SetPeerURLs(&kept, stored)
	if err == nil && !m.flags.HasPeerURLs {
		*self = kept
		return
	}
	m.log.Warn("the peer URLs of the flags replace those in etcd's data; "+
		"'etcdctl member update' changes them",
		zap.Strings("peerURLs", m.peerURLs(self)), zap.Strings("etcd", stored))
}

// votersAfter returns the voters of the cluster that continues etcd's.
func (m *Member) votersAfter(
	ctx context.Context, old *etcddir.Dir, roles roles, fromSnapshot bool,
) (types.URLsMap, error) {
	f, self := m.flags, old.Members[old.Self]
	named := roles.withoutLearners(f.InitialCluster)
	restored := old.Restored && !fromSnapshot
	switch {
	case f.ForceNewCluster:
		return m.onlySelf(), nil
	// As in etcd, the members that etcdutl has stored count, and not those of the flags.
	case restored && len(old.Members) > 1:
		if self.Name != f.Name {
			return nil,
				fmt.Errorf("%s was restored for the member %q, but --name is %q", m.etcdPath(),
					self.Name, f.Name)
		}
		return types.NewURLsMap(roles.initialCluster())
	case restored && self.Name == f.Name:
		return m.onlySelf(), nil
	case fromSnapshot && len(named) < len(roles.voters):
		return nil, fmt.Errorf("etcd had %d voting members, but --initial-cluster names %d. "+
			"Start each member with --initial-cluster=%s. %s", len(roles.voters), len(named),
			terminal.ShellWord(roles.initialCluster()), m.fewerMembersAdvice())
	case fromSnapshot:
	case !roles.hasOneHistory():
		return nil, m.multiMemberError(ctx, old, roles.initialCluster())
	case len(named) > 1 && old.HasShrunk && self.Name == f.Name: // the flags are out of date
		return m.onlySelf(), nil
	case len(named) > 1:
		return nil, m.multiMemberError(ctx, old, named.String())
	}
	if _, err := m.namedMembers(); err != nil {
		return nil, err
	}
	if _, votes := named[f.Name]; !votes {
		return nil, fmt.Errorf("--initial-cluster gives %q the peer URL of another member", f.Name)
	}
	return named, nil
}

func (m *Member) multiMemberError(
	ctx context.Context, old *etcddir.Dir, initialCluster string,
) error {
	if advice := m.joinAdvice(ctx, old); advice != "" {
		return fmt.Errorf("%s has the data of one of several etcd members. %s",
			m.etcdPath(), advice)
	}
	return fmt.Errorf(multiMemberMessage, m.flags.DataDir, m.path(""), initialCluster)
}

// checkImportIsCurrent returns an error if etcd has accepted writes after the snapshot from which
// zebu's directory was created. For an import that ends at a fence, it also calls checkNotForced.
func (m *Member) checkImportIsCurrent(
	ctx context.Context, old *etcddir.Dir, writes []mvcc.Record,
) error {
	if m.cutover != nil && m.cutover.isCaughtUp {
		return m.checkNotForced(old)
	}
	cfg, err := conf.LoadEtcdMember(m.flags.Server)
	if err != nil {
		return err
	}
	imported, err := datadir.OpenOffline(cfg, zap.NewNop())
	if err != nil {
		return err
	}
	keys := imported.Etcd
	if err := errors.Join(keys.Err, imported.Close()); err != nil {
		return err
	}
	m.state.Imported = summarize(keys)
	later, err := old.HasWritesAfter(m.state.Imported.Position, writes)
	if err == nil && !later && imported.IsFenced {
		return m.checkNotForced(old)
	}
	if err != nil || !later {
		return err
	}
	problem := fmt.Errorf("%s was imported at revision %d, and etcd's data in %s has later writes",
		m.path(""), keys.Revision, m.etcdPath())
	if len(old.Members) > 1 && !old.Restored && !m.flags.ForceNewCluster {
		return m.withWayBack(ctx, problem) // one member cannot choose alone
	}
	return fmt.Errorf("%w. To continue with etcd's data, move %s away. To continue without these "+
		"writes, move %s away", problem, m.path(""), m.etcdPath())
}

// importEtcd creates zebu's data. shared says that other members import the same state.
func (m *Member) importEtcd(old *etcddir.Dir, writes []mvcc.Record, shared bool) error {
	cfg, err := conf.LoadEtcdMember(m.flags.Server)
	if err != nil {
		return err
	}
	m.log.Info("importing etcd's data", zap.String("from", old.Database),
		zap.Int("logEntries", len(writes)))
	var made datadir.OfflineEtcd
	if shared {
		made, err = datadir.ImportRestoredMember(cfg, old.Database, old.ClusterID, m.log)
	} else {
		made, err = datadir.ImportEtcdMember(cfg, old.Database, writes, m.log)
	}
	if err != nil {
		return err
	}
	m.state.Imported = summarize(made)
	m.log.Info("imported etcd's data",
		zap.Int64("keys", made.Keys), zap.Int64("revision", made.Revision),
		zap.Int64("leases", made.Leases))
	if m.flags.ForceNewCluster && len(old.Members) > 1 {
		m.log.Warn(forcedMessage)
	}
	return nil
}

const multiMemberMessage = `%s has the data of one of several etcd members. Nothing was changed.
zebu cannot join etcd's cluster, so all members must move together:
  1. While all etcd members run, save one of them: etcdctl snapshot save etcd.db
  2. For each member, with that same file: zebu datadir from-etcd etcd.db %s
  3. Make etcd refuse writes, and then stop all members: zebu fence-etcd --data-dir %[1]s
  4. Start each member with --initial-cluster=%[3]s
  5. Let the clients write again: etcdctl alarm disarm
See docs/replace-etcd.md for the shortest pause, or if a member is down.
If the other members are lost for good, start this one with --force-new-cluster`

const forcedMessage = "--force-new-cluster has removed the other members; writes that only they " +
	"had are lost. Keep them stopped until 'zebu rejoin' has wiped and re-added them. Remove the " +
	"flag before the next start"
