package etcdmember

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/etcddir"
	"zebu/transport/peerport"
)

// etcd's learners stay learners. A voter that was added and has never started becomes a learner
// too, which the leader promotes when it is in sync. So the move needs none of them for a quorum.
// The voters form the cluster, and its id depends only on them. The learners join it.

// roles has etcd's members by their roles after the move. The keys are etcd's ids.
type roles struct{ voters, learners map[uint64]etcddir.Member }

func (m *Member) rolesAfter(old *etcddir.Dir, fromSnapshot bool) roles {
	switch {
	case m.flags.ForceNewCluster:
		return roles{}
	case fromSnapshot:
		return splitRoles(old.Members, m.flags.InitialCluster)
	}
	return splitRoles(old.Members, nil)
}

// splitRoles expects the members of a list to start, because it was chosen for the move.
func splitRoles(members map[uint64]etcddir.Member, list types.URLsMap) roles {
	r := roles{map[uint64]etcddir.Member{}, map[uint64]etcddir.Member{}}
	for id, member := range members {
		if member.Name == "" {
			member.Name = nameIn(list, member)
		}
		if member.IsLearner || member.Name == "" {
			r.learners[id] = member
		} else {
			r.voters[id] = member
		}
	}
	return r
}

// nameIn returns the name that a list has for the peer URLs of a member, or "".
func nameIn(list types.URLsMap, member etcddir.Member) string {
	for name, urls := range list {
		if hasURLOf(urls, member) {
			return name
		}
	}
	return ""
}

func hasURLOf(urls types.URLs, member etcddir.Member) bool {
	return slices.ContainsFunc(urls.StringSlice(),
		func(u string) bool { return slices.Contains(member.PeerURLs, u) })
}

// withoutLearners returns the members of a list that may vote.
func (r roles) withoutLearners(list types.URLsMap) types.URLsMap {
	list = maps.Clone(list)
	for _, learner := range r.learners {
		maps.DeleteFunc(list, func(name string, urls types.URLs) bool {
			return name == learner.Name || hasURLOf(urls, learner)
		})
	}
	return list
}

// hasOneHistory reports whether one member votes after the move, and has every committed write in
// its log. That is so if each of etcd's quorums included it.
func (r roles) hasOneHistory() bool {
	votersInEtcd := len(r.voters)
	for _, member := range r.learners {
		if !member.IsLearner {
			votersInEtcd++
		}
	}
	return len(r.voters) <= 1 && votersInEtcd <= 2
}

// initialCluster returns the voters as a value for --initial-cluster.
func (r roles) initialCluster() string {
	var list []string
	for _, member := range r.voters {
		for _, u := range member.PeerURLs {
			list = append(list, member.Name+"="+u)
		}
	}
	slices.Sort(list)
	return strings.Join(list, ",")
}

// votersUnlike returns initialCluster if the voters of a list differ from it, and otherwise "".
func (r roles) votersUnlike(list types.URLsMap) string {
	if voters := r.initialCluster(); voters != r.withoutLearners(list).String() {
		return voters
	}
	return ""
}

// addLearners adds the learners to a cluster of voters.
func (m *Member) addLearners(c *cluster, learners map[uint64]etcddir.Member) {
	for _, id := range slices.Sorted(maps.Keys(learners)) {
		old := learners[id]
		server := quorum.Member{ID: proto.ServerID(len(c.config.Members) + 1), Observer: true}
		if !old.IsLearner {
			server.DeferVote()
		}
		err := m.SetPeerURLs(&server, old.PeerURLs)
		isTaken := func(a quorum.PeerAddr) bool { _, taken := c.names[a]; return taken }
		if err != nil || slices.ContainsFunc(server.Addrs, isTaken) {
			m.log.Warn("skipping an etcd learner, because zebu cannot use its peer URLs; "+
				"'etcdctl member add' adds it again",
				zap.Strings("peerURLs", old.PeerURLs), zap.Error(err))
			continue
		}
		for _, a := range server.Addrs {
			c.names[a] = old.Name
		}
		c.config.Members = append(c.config.Members, server)
	}
}

// migrateLearner returns the cluster that the voters form. It waits until that has had a leader,
// because all members are started together. The learner imports nothing.
func (m *Member) migrateLearner(
	ctx context.Context, old *etcddir.Dir, roles roles, fromSnapshot bool,
) (*cluster, error) {
	voters := m.usableAddrs(roles.withoutLearners(m.flags.InitialCluster).URLs())
	for _, voter := range roles.voters {
		voters = append(voters, m.usableAddrs(voter.PeerURLs)...)
	}
	for attempt := 0; ctx.Err() == nil; attempt++ {
		answers, failures := m.ask(ctx, voters)
		c, err := newestCluster(answers)
		switch {
		case err != nil:
			return nil, err
		case c != nil:
			m.state.Joined = true
			own := roles.learners[old.Self].PeerURLs
			return c, c.findSelf(m.usableAddrs(own), strings.Join(own, ","))
		case !fromSnapshot && !roles.hasOneHistory():
			return nil, m.multiMemberError(ctx, old, roles.initialCluster())
		case attempt == 0:
			m.log.Warn(fmt.Sprintf("this member has no vote, and waits until zebu runs on %s. If "+
				"the voters are permanently lost, start it with --force-new-cluster",
				roles.initialCluster()), zap.Error(failures))
		}
		sleep.For(ctx, 2*peerport.RedialInterval)
	}
	return nil, ctx.Err()
}

// usableAddrs returns the addresses of those URLs to which this member can connect.
func (m *Member) usableAddrs(urls []string) (addrs []quorum.PeerAddr) {
	for _, u := range urls {
		parsed, _ := types.NewURLs([]string{u})
		usable, _ := peerport.Addrs(parsed, m.tls.Scheme())
		addrs = append(addrs, usable...)
	}
	return addrs
}
