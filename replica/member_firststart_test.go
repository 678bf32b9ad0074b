package replica_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

// withoutWeight returns three voters, of which the third has weight 0.
func withoutWeight(t *testing.T) *quorum.Config {
	c := configWith(t, "vvv")
	c.Groups = []quorum.Group{{ID: 1, Servers: []proto.ServerID{1, 2, 3}}}
	c.Weights = []quorum.Weight{{ID: 1, Value: 1}, {ID: 2, Value: 1}, {ID: 3}}
	return c
}

// wantAllServe waits until all servers serve.
func (e *cluster) wantAllServe() {
	waits := func(id proto.ServerID) bool { return !e.nodes[id].Serving() }
	e.await(200*tickTime, func() bool { return !slices.ContainsFunc(e.ids(), waits) })
	require.False(e.t, slices.ContainsFunc(e.ids(), waits), "a server still waits")
}

// All servers are empty. They restart before a voter with weight has entered the epoch.
func TestInterruptedEmptyStartEnds(t *testing.T) {
	raised := configWith(t, "vvv")
	raised.Version = 1<<32 | 5
	for name, adjust := range map[string]func(*nodeOptions){
		"static lines":     staticLines,
		"dynamic lines":    func(*nodeOptions) {},
		"an older server":  staticLines,
		"an edited weight": staticLines,
		"a pending weight": func(o *nodeOptions) { o.Committed.Version, o.LastSeen = 1<<32, raised },
		"a pending promotion": func(o *nodeOptions) {
			o.Committed = configWith(t, "vvo")
			o.Committed.Version, o.LastSeen = 1<<32, raised
		},
		"an earlier weight": func(o *nodeOptions) {
			staticLines(o)
			o.disk.VotingRecord.Lineage = `[{"voters":[1,2,3]}]`
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := stoppedCluster(t, "vvv", adjust)
			e.config = withoutWeight(t)
			var epoch proto.Epoch
			entered := map[proto.ServerID]proto.Epoch{}
			e.filter = func(from, to proto.ServerID, p *proto.QuorumPacket) bool {
				switch p.Type {
				case proto.PacketAckEpoch:
					e.nodes[to].diskHangs = true
				case proto.PacketLeaderInfo:
					epoch = p.Zxid.Epoch()
				case proto.PacketAck:
					entered[from] = epoch
				}
				return to != 1 || p.Type == proto.PacketLeaderInfo
			}
			old := []*node{e.add(1), e.add(2), e.add(3)}
			e.pass(3 * tickTime)
			require.NotZero(t, epoch)

			next := stoppedCluster(t, "vvv", adjust, func(o *nodeOptions) {
				o.disk.AcceptedEpoch, o.disk.CurrentEpoch = epoch, entered[o.ID]
				o.disk.VotingRecord = old[o.ID-1].VotingRecord()
			})
			next.config = withoutWeight(t)
			switch name {
			case "an edited weight":
				next.config.Weights[0].Value = 2
			case "an older server": // its ACKEPOCH has only the epoch
				next.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
					if from == 3 && p.Type == proto.PacketAckEpoch {
						p.Data = p.Data[:4]
					}
					return true
				}
			}
			for _, n := range old {
				next.add(n.id)
			}
			next.wantAllServe()
		})
	}
}

// Servers 4 and 5 may have acknowledged writes, and only server 3 knows of them.
func TestEmptyEnsembleWaitsForTheVotersOfANonCandidate(t *testing.T) {
	for name, record := range map[string]replica.VotingRecord{
		"with a rule":           {Lineage: `[{"voters":[3,4,5]}]`},
		"from an older release": {LastVoters: "3,4,5"},
	} {
		e := stoppedCluster(t, "vvv", staticLines, func(o *nodeOptions) {
			if o.ID == 3 {
				o.disk.AcceptedEpoch, o.disk.CurrentEpoch, o.disk.VotingRecord = 1, 1, record
			}
		})
		e.config = withoutWeight(t)
		nodes := []*node{e.add(1), e.add(2), e.add(3)}
		e.pass(30 * tickTime)
		require.False(t, slices.ContainsFunc(nodes, func(n *node) bool { return n.Serving() }), name)
	}
}
