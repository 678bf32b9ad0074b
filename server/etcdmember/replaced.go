package etcdmember

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/quorum"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/transport/peerport"
)

// etcd's runbooks restore or clear DIR/member, and leave DIR/zebu in place. These checks refuse a
// start that would then serve the old data.

// modTimes has the modification times of etcd's database and of myid. A second restore of the same
// snapshot advances only the first. A copy of the whole directory changes both, or neither.
type modTimes struct {
	Etcd int64 `json:"etcd,string"`
	Zebu int64 `json:"zebu,string"`
}

// modTimes returns the current times. A missing database keeps that of the last start. But if the
// directory was copied, the database may have been too, so only a later one counts as restored.
func (m *Member) modTimes() modTimes {
	t := cmp.Or(m.state.LastStart, &lastStart{}).Modified
	if info, err := os.Stat(m.path("myid")); err == nil && info.ModTime().UnixNano() != t.Zebu {
		t = modTimes{Etcd: time.Now().UnixNano(), Zebu: info.ModTime().UnixNano()}
	}
	if info, err := os.Stat(filepath.Join(m.flags.DataDir, "member", "snap", "db")); err == nil {
		t.Etcd = info.ModTime().UnixNano()
	}
	return t
}

// checkEtcdData returns an error if etcd's data is not what zebu has imported. old may be nil.
func (m *Member) checkEtcdData(old *etcddir.Dir) error {
	last, now := cmp.Or(m.state.LastStart, &lastStart{}).Modified, m.modTimes()
	restoredAgain := last != modTimes{} && now.Zebu == last.Zebu && now.Etcd > last.Etcd
	dirs, stepBack := m.etcdDirs(), ""
	if kept := m.changedKeptPath(); kept != "" {
		file := etcddir.TombstoneFile(m.memberPath())
		dirs, stepBack = []string{kept}, "run the command for etcd in the file "+file+", and "
	} else if old == nil || (old.Fingerprint == m.state.Etcd && !restoredAgain) {
		return nil
	}
	moveAway := func(dirs ...string) string {
		var commands []string
		for _, dir := range dirs {
			dir = ui.AbsPath(dir)
			commands = append(commands, "mv "+terminal.ShellWord(dir)+" "+
				terminal.ShellWord(fmt.Sprint(dir, ".", now.Etcd/1e9)))
		}
		return strings.Join(commands, " && ")
	}
	return fmt.Errorf("etcd's data in %[1]s has changed since zebu created %[2]s, so each may "+
		"have writes that the other is missing.\n"+
		"To continue with zebu's data, as after 'etcdutl defrag', move %[1]s away: %[3]s\n"+
		"To continue with etcd's data, as after a restore, %[5]smove %[2]s away: %[4]s",
		strings.Join(dirs, " and "), m.path(""), moveAway(dirs...), moveAway(m.path("")), stepBack)
}

// checkOtherCluster returns an error if a peer has the data of another cluster that lists this
// member. Without a leader, such a peer counts only if it was restored, this cluster is down, and
// this member is told to join or has lost its DIR/member. A restored fellow member need not list
// this one yet if this cluster is down and this member is told to join.
func (m *Member) checkOtherCluster(ctx context.Context) error {
	if m.flags.ForceNewCluster {
		return nil
	}
	isOwn := func(a quorum.PeerAddr) bool { return slices.Contains(m.self().Addrs, a) }
	members := allAddrs(&m.Config.Quorum.Config)
	peers := slices.Clone(members)
	if m.flags.Existing {
		peers = append(peers, m.usableAddrs(m.flags.InitialCluster.URLs())...)
	}
	asking, cancel := context.WithTimeout(ctx, originalTimeout)
	defer cancel()
	answers, _ := m.ask(asking, slices.DeleteFunc(peers, isOwn))
	serves := false
	for _, a := range answers {
		if c, err := quorum.ParseConfig(a.Config); err == nil && c.Member(m.self().ID) != nil {
			serves = serves || (a.HasLeader && a.ID == m.state.ClusterID)
		}
	}
	isCleared := m.state.Etcd != "" && !etcddir.IsTombstone(m.memberPath())
	mayJoin := !serves && (m.flags.Existing || isCleared)
	for peer, a := range answers {
		c, err := quorum.ParseConfig(a.Config)
		if err != nil {
			continue
		}
		hasOrigin := a.Remains != nil && a.Remains.Origin > 0
		isRestored := c.Version == 0 && hasOrigin
		joinsEarly := m.flags.Existing && !serves && hasOrigin && slices.Contains(members, peer)
		listed := memberAt(c, m.self().Addrs)
		if (listed == nil && !joinsEarly) || (!a.HasLeader && (!mayJoin || !isRestored)) {
			continue
		}
		// A restore with the first flags gives the same cluster id, but another origin.
		isAddedAgain := listed != nil &&
			(listed.ID != m.self().ID || listed.Observer != m.self().Observer)
		isSuspect := isAddedAgain || (isRestored && m.Config.Quorum.Config.Version > 0)
		if a.ID != m.state.ClusterID || (isSuspect && m.hasOtherOrigin(a)) {
			return m.otherClusterError(ctx, peer, a)
		}
	}
	return nil
}

// hasOtherOrigin reads this member's data, which takes as long as a start.
func (m *Member) hasOtherOrigin(peer peerport.Cluster) bool {
	own, err := datadir.OpenOffline(m.Config, zap.NewNop())
	if err != nil {
		return false // the start reports that
	}
	defer own.Close()
	return peer.Remains != nil && own.Zxid() > 0 && own.Origin() != peer.Remains.Origin
}

func (m *Member) otherClusterError(
	ctx context.Context, at quorum.PeerAddr, a peerport.Cluster,
) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	server := "CLIENT-URL"
	when := "restore the same snapshot into an empty --data-dir, or wait for its leader and "
	if urls, _ := peerport.AskClientURLs(ctx, m.tls, at); len(urls[a.Self]) > 0 {
		server = terminal.ShellWord(urls[a.Self][0])
	}
	if a.HasLeader {
		when = ""
	}
	return fmt.Errorf("the member at %s is in another cluster, but %s still "+
		"has the data of the old one. To keep that data, stop the other cluster. To join the other "+
		"cluster, %srun: %s --server %s", m.peerURL(at), m.path(""), when, m.rejoinCommand(), server)
}
