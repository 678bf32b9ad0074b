package zebutest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"zebu/internal/monitor/status"
)

// maxMembers is the largest server id that works with every setting.
const maxMembers = 254

// Ensemble is a fixed set of servers that replicate their data. All of them vote.
type Ensemble struct {
	group   *group
	members []*Member
}

// Member is a server of an [Ensemble].
type Member struct{ *Server }

// StartEnsemble starts n servers with the ids 1 to n. It returns when they have a leader, and all
// serve both APIs. The settings are those of [Start], and apply to all members.
func StartEnsemble(t testing.TB, n int, settings ...string) *Ensemble {
	t.Helper()
	g := newGroup(t)
	if n < 1 || n > maxMembers {
		g.check("StartEnsemble", fmt.Errorf("%d members: expected 1 to %d", n, maxMembers))
	}
	g.network = newNetwork()
	g.check("StartEnsemble", g.start(n, settings))
	e := &Ensemble{group: g}
	for _, s := range g.servers {
		e.members = append(e.members, &Member{s})
	}
	return e
}

// ConnectString returns the addresses of all members for ZooKeeper's clients, separated by commas.
func (e *Ensemble) ConnectString() string {
	var addrs []string
	for _, m := range e.members {
		addrs = append(addrs, m.clientAddr)
	}
	return strings.Join(addrs, ",")
}

// EtcdEndpoints returns the endpoints of all members for etcd's clients.
func (e *Ensemble) EtcdEndpoints() []string {
	var addrs []string
	for _, m := range e.members {
		addrs = append(addrs, m.etcdAddr)
	}
	return addrs
}

// Members returns all members in the order of their ids, including those that are stopped.
func (e *Ensemble) Members() []*Member { return slices.Clone(e.members) }

// Member returns the member with an id. The first id is 1.
func (e *Ensemble) Member(id int) *Member {
	e.group.t.Helper()
	if n := len(e.members); id < 1 || id > n {
		e.group.check("Member", fmt.Errorf("there is no member %d: the ids are 1 to %d", id, n))
	}
	return e.members[id-1]
}

// Leader waits until there is a leader, and returns it. By then all members that are running and
// not cut off follow it and serve clients. If these are no quorum, the test fails at once.
func (e *Ensemble) Leader() *Member {
	e.group.t.Helper()
	leader, err := e.group.awaitLeader()
	e.group.check("Leader", err)
	return e.members[leader.id-1]
}

// ExpireSession is like [Server.ExpireSession]. The session may be connected to any member, or to
// none. The ensemble needs a quorum. Members that are stopped or cut off learn of the expiry when
// they return.
func (e *Ensemble) ExpireSession(id int64) {
	e.group.t.Helper()
	e.group.check("ExpireSession", e.group.expire(id))
}

// ID returns the member's server id, which is in its file myid.
func (m *Member) ID() int { return m.id }

// CutOff closes the member's connections to the other members, and refuses new ones until
// [Member.Reconnect], even if the member is restarted. Clients can still reach the member. CutOff
// returns when the member has noticed that it has no quorum, and no longer leads or follows.
func (m *Member) CutOff() {
	m.group.t.Helper()
	m.group.check("CutOff", m.cutOff())
}

func (m *Member) cutOff() error {
	if len(m.group.servers) == 1 {
		return errors.New("the ensemble has no other members")
	}
	if !m.group.network.cutOff(m.id) {
		return fmt.Errorf("%s is already partitioned", m.name)
	}
	return await(func() (done bool, err error) {
		s := m.running()
		if s == nil {
			return true, nil
		}
		if st := s.Server(); st.Serving && st.Mode != status.ReadOnly {
			return false, fmt.Errorf("%s is still a %s", m.name, st.Mode)
		}
		return true, nil
	})
}

// Reconnect undoes [Member.CutOff]. If the member is running and there is a quorum, Reconnect
// returns when the member serves clients again.
func (m *Member) Reconnect() {
	m.group.t.Helper()
	if !m.group.network.reconnect(m.id) {
		m.group.check("Reconnect", fmt.Errorf("%s is not partitioned", m.name))
	}
	m.group.check("Reconnect", m.group.settle())
}
