package habits

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// who selects the members for a step.
type who func(*site) []*member

// all selects the members with which the row begins.
func all(s *site) []*member { return slices.Clone(s.Members[:s.size]) }

// started selects the members that the operator has started, and not stopped.
func started(s *site) []*member {
	return slices.DeleteFunc(ids(s.Running()...)(s), func(m *member) bool {
		return s.side != nil && !slices.Contains(s.side(s), m)
	})
}

// leader selects the member that led at the last batch of writes.
func leader(s *site) []*member { return []*member{s.leader} }

func followers(s *site) []*member {
	return slices.DeleteFunc(all(s), func(m *member) bool { return m == s.leader })
}

func follower(s *site) []*member { return followers(s)[:1] }

func ids(list ...int) who {
	return func(s *site) (members []*member) {
		for _, id := range list {
			members = append(members, s.Member(id))
		}
		return members
	}
}

// step is something that an operator or a client does. If it cannot be done, the row fails.
type step func(*site)

func each(w who, do func(*site, *member)) step {
	return func(s *site) {
		for _, m := range w(s) {
			do(s, m)
		}
	}
}

func sequence(steps ...step) step {
	return func(s *site) {
		for _, do := range steps {
			do(s)
		}
	}
}

// inTurn takes the same steps for one member after the other.
func inTurn(w who, steps func(one who) step) step {
	return each(w, func(s *site, m *member) { steps(ids(m.ID))(s) })
}

// launch starts members that may or may not come to serve, and waits until they listen or end.
func launch(w who) step {
	return sequence(each(w, (*site).launch), func(s *site) { s.awaitStart(w(s)) })
}

// start starts members, and waits until all started members serve.
func start(w who) step { return sequence(each(w, (*site).launch), awaitService) }

// startWithout starts members that lack others' consent. On zebu, it runs the printed command,
// with the given flags.
func startWithout(w who, flags ...string) step {
	return sequence(launch(w), func(s *site) {
		s.leader = w(s)[0] // until the next write
		wayOut := s.settle()
		if s.isZebu {
			require.NotNil(s.T, wayOut, "zebu names no command")
			require.NotContains(s.T, s.status(), "--end-sessions")
			wayOut.command = strings.Join(append([]string{wayOut.command}, flags...), " ")
			s.follow(*wayOut)
		}
	}, awaitService)
}

func awaitService(s *site) {
	for _, m := range started(s) {
		wait.Until(s.T, fmt.Sprint("the service of member ", m), func() bool {
			require.False(s.T, hasEnded(m), "member %v has ended", m)
			return s.serves(m)
		})
	}
}

// look lets the members do what they can. The operator does not follow any advice yet.
func look(s *site) { s.settle() }

func stop(w who) step { return each(w, (*site).stop) }

// kill ends members at the same moment, so that none of them begins an election.
func kill(w who) step {
	return sequence(signal(w, peers.SIGSTOP), each(w, func(s *site, m *member) { s.Kill(m.ID) }))
}

func signal(w who, sig os.Signal) step {
	return each(w, func(_ *site, m *member) {
		_ = m.Server.Signal(sig) // fails if the member has ended
	})
}

func restart(w who) step { return sequence(stop(w), start(w)) }

// write makes a batch of writes, and waits until all started members have it.
func write(batch string) step {
	return func(s *site) {
		wait.NoError(s.T, "the batch "+batch, func() error {
			i := slices.IndexFunc(started(s), s.leads)
			if i < 0 {
				return errors.New("there is no leader")
			}
			s.leader = started(s)[i]
			return s.put(s.leader, batchOf(batch))
		})
		s.written += batch
		for _, m := range started(s) {
			wait.Until(s.T, fmt.Sprintf("the batch %s on member %v", batch, m), func() bool {
				got, err := s.read(m)
				return err == nil && got.count(batch) == batchSize
			})
		}
	}
}

// sh runs a script in the directory of each member. $leader is the directory of the leader, and
// $shared one for all members. $admin is the port for the member's AdminServer. With etcd's flags,
// there are also $name, $peer and $cluster.
func sh(w who, script string) step {
	return each(w, func(s *site, m *member) {
		_, err := s.shell(m, script)
		require.NoError(s.T, err)
	})
}

// retry is like sh, and repeats the script until it succeeds.
func retry(w who, script string) step {
	return each(w, func(s *site, m *member) {
		wait.NoError(s.T, "a script", func() error {
			_, err := s.shell(m, script)
			return err
		})
	})
}

// frozen runs a script while the members are suspended. It sees what a snapshot of a volume has.
func frozen(w who, script string) step {
	return sequence(signal(w, peers.SIGSTOP), retry(w, script), signal(w, peers.SIGCONT))
}

// set replaces the row's settings, or its further flags of etcd, from the next start on.
func set(w who, settings ...string) step {
	return each(w, func(s *site, m *member) { s.configs[m].settings = settings })
}

// servers replaces the server lines, or --initial-cluster, from the next start on.
func servers(w who, list ...int) step {
	return each(w, func(s *site, m *member) { s.configs[m].servers = list })
}

// observers makes these servers observers in the lines of the members, from the next start on.
func observers(w who, list ...int) step {
	return each(w, func(s *site, m *member) { s.configs[m].observers = list })
}

// turnTo makes the operator look only at one side of a split.
func turnTo(side who) step { return func(s *site) { s.side = side } }

// onZebu takes steps that the peer does not have or need.
func onZebu(steps ...step) step {
	return func(s *site) {
		if s.isZebu {
			sequence(steps...)(s)
		}
	}
}

func onPeer(steps ...step) step {
	return func(s *site) {
		if !s.isZebu {
			sequence(steps...)(s)
		}
	}
}

// installZooKeeper makes members run ZooKeeper from the next start on, also among zebu's.
func installZooKeeper(w who) step {
	return onZebu(each(w, func(s *site, m *member) { m.Factory = peertest.Apache39(s.T) }))
}

func installZebu(w who) step {
	return onZebu(each(w, func(s *site, m *member) { m.Factory = peertest.Zebu(s.T) }))
}

// moveLeader transfers leadership. ZooKeeper has no command for that.
func moveLeader(to int) step {
	command := fmt.Sprintf("zebu move-leader --auth digest:super:test --to %d --server ", to)
	return onZebu(func(s *site) { retry(ids(to), command+s.Member(to).Addr())(s) }, awaitService)
}

// requireNoService checks that zebu waits, after it has had the time to elect a leader.
var requireNoService = onZebu(look, each(started, func(s *site, m *member) {
	require.False(s.T, s.serves(m), "member %v serves", m)
}))

// visit opens a session, as a health check does.
func visit(w who) step {
	return each(w, func(s *site, m *member) {
		wait.NoError(s.T, "a session", func() error {
			_, err := s.read(m)
			return err
		})
	})
}

const heldPath = "/held"

// hold opens a session with an ephemeral znode on a member.
func hold(w who) step {
	return each(w, func(s *site, m *member) {
		var err error
		s.session, err = peertest.ConnectRaw(m.Addr(), time.Minute)
		require.NoError(s.T, err)
		defer s.session.Close() // the connection, not the session
		_, err = s.session.Create(heldPath, "", 1, peertest.OpenACL)
		require.NoError(s.T, err)
	})
}

// requireHeld resumes that session on each member, and checks that it still has its znode.
func requireHeld(w who) step {
	return each(w, func(s *site, m *member) {
		wait.NoError(s.T, fmt.Sprint("the session on member ", m), func() error {
			c, err := peertest.ResumeRaw(m.Addr(), s.session)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Create(heldPath+"/child", "", 0, peertest.OpenACL)
			if errors.Is(err, proto.ErrNoChildrenForEphemerals) {
				return nil
			}
			return fmt.Errorf("creating a child of the ephemeral znode: %v", err)
		})
	})
}

// newAddress gives stopped members other ports, as if they had moved to other machines.
func newAddress(w who) step {
	return each(w, func(s *site, m *member) {
		for _, port := range []*int{&m.QuorumPort, &m.ElectionPort, &m.ClientPort} {
			*port = peertest.FreePort(s.T)
		}
	})
}

// reconfigAdd is ZooKeeper's "reconfig -add", for one member after the other.
func reconfigAdd(w who) step {
	return each(w, func(s *site, m *member) {
		s.reconfig(&proto.ReconfigRequest{JoiningServers: []byte(serverLine(m)), CurConfigID: -1})
	})
}

// reconfigRemove is ZooKeeper's "reconfig -remove", for one member after the other.
func reconfigRemove(w who) step {
	return each(w, func(s *site, m *member) {
		id := []byte(strconv.Itoa(m.ID))
		s.reconfig(&proto.ReconfigRequest{LeavingServers: id, CurConfigID: -1})
	})
}

func (s *site) reconfig(request *proto.ReconfigRequest) {
	wait.NoError(s.T, "a reconfiguration", func() error {
		return withSession(started(s)[0], func(c *peertest.RawClient) error {
			if err := c.Auth("digest", "super:test"); err != nil {
				return err
			}
			_, err := c.MustCall(proto.OpReconfig, request)
			return err
		})
	})
}
