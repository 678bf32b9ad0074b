package replica_test

import (
	"slices"
	"testing"

	"zebu/proto"
	"zebu/replica"
)

// sync submits a sync of the root.
func (n *trioNode) sync(c *replica.Conn, xid int32) {
	request := replica.Request{Xid: xid, Op: proto.OpSync, Body: proto.AppendStr(nil, "/")}
	n.do(func() {
		n.r.Touch(c, n.trio.now)
		n.Submit(c, &request)
	})
}

func (n *trioNode) hasAnswered(c *replica.Conn, xid int32) bool {
	answers := func(o replica.Output) bool { return o.Conn == c && o.Reply && o.Xid == xid }
	return slices.ContainsFunc(n.outputs, answers)
}

func TestMemberKeepsOnlyActiveSessionsOfLearnersAlive(t *testing.T) {
	for name, id := range map[string]proto.ServerID{"follower": 2, "observer of a follower": 4} {
		t.Run(name, func(t *testing.T) {
			e := trioWithMaster(t, trioPlain(1, 2, 3, 4))
			n := e.nodes[id]
			active, idle := n.connect(), n.connect()
			for range 4 {
				e.pass(5 * trioTick)
				n.do(func() { n.r.Touch(active, e.now) })
			}
			trioWant(t, "the active client is closed", n.hasClosed(active), false)
			trioWant(t, "the idle client is closed", n.hasClosed(idle), true)
		})
	}
}

func TestMemberAnswersAsSoonAsLeaseArrives(t *testing.T) {
	e := trioServing(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	e.pass(24_000) // its lease is too old for an answer, but its session lives
	var answers []proto.QuorumPacket
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == 1 && p.Type == proto.PacketRenew {
			answers = append(answers, *p)
			return false
		}
		return true
	}
	n.sync(c, 1)
	trioWant(t, "answered without a lease", n.hasAnswered(c, 1), false)
	for _, p := range answers {
		n.do(func() { n.Recv(3, p) })
	}
	trioWant(t, "answered with the lease", n.hasAnswered(c, 1), true)
}

func TestMemberConfirmsSyncOfLearnerWithTransactionIfConfigured(t *testing.T) {
	for _, quorumSync := range []bool{false, true} {
		e := trioServing(t, "vvv", func(o *trioOptions) { o.replica.QuorumSync = quorumSync })
		n := e.nodes[1]
		c := n.connect()
		before := n.r.Applied()
		n.sync(c, 1)
		trioWant(t, "answered", n.hasAnswered(c, 1), true)
		trioWant(t, "a transaction was committed", n.r.Applied() > before, quorumSync)
	}
}

func TestMemberSendsKeptClientsAwayOnRequest(t *testing.T) {
	e := trioServing(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	n.do(n.SendClientsAway)
	n.DelayElection(trioTick)
	n.breakLink(3)
	trioWant(t, "closed at the end of the role", n.hasClosed(c), false)
	n.do(n.SendClientsAway)
	trioWant(t, "closed on request", n.hasClosed(c), true)
}
