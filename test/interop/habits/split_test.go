package habits

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"
)

const (
	notStandalone = "standaloneEnabled=false"
	keepSessions  = "--end-sessions=false"
)

// The first three rows follow "Removing a static member" and "Shrinking to one server" in
// docs/operations.md.
var shrinkingRunbooks = []runbook{{
	name: "shrink-4-to-3-while-a-host-fails",
	size: 4,
	steps: []step{
		onPeer(stop(ids(4)), restart(ids(1, 2, 3)), start(ids(4))), // member 3 then leads
		moveLeader(3), hold(ids(3)), servers(ids(1, 2, 3), 1, 2, 3),
		restart(ids(1)), stop(ids(2)), awaitService, write("b"), relaunch(ids(3)),
		turnTo(ids(1, 3)), awaitService, stop(ids(4)), awaitService, requireHeld(started),
	},
}, {
	name:  "shrink-2-to-1-through-observers",
	size:  2,
	steps: shrinkToOne(2),
}, {
	name:  "shrink-3-to-1-through-observers",
	steps: shrinkToOne(2, 3),
}, {
	// Two hosts are lost, and return while the recovered server restarts.
	name: "shrink-4-to-survivor-and-lost-hosts-return",
	size: 4,
	steps: []step{
		kill(ids(3, 4)), stop(ids(1, 2)),
		onZebu(sh(ids(1), `zebu recover --config zoo.cfg`), keepConfigFiles),
		onPeer(servers(ids(1), 1), set(ids(1), notStandalone)),
		start(ids(1)), write("b"),
		onZebu(sh(ids(2), `zebu rejoin --config zoo.cfg || test ! -e data/version-2/log.*`)),
		onPeer(sh(ids(2), empty)),
		launch(ids(2)), stop(ids(1)), launch(ids(3, 4)), requireNoService,
		stop(started), launch(ids(1)),
	},
}}

// keepConfigFiles starts the members with the files that zebu's commands have written.
func keepConfigFiles(s *site) { s.KeepConfig = true }

func shrinkToOne(others ...int) []step {
	return []step{
		moveLeader(1), hold(ids(1)), set(all, notStandalone), observers(all, others...),
		inTurn(ids(others...), relaunch), restart(ids(1)), write("b"),
		stop(ids(others...)), servers(ids(1), 1), restart(ids(1)), requireHeld(ids(1)),
		servers(ids(1)), set(ids(1)), restart(ids(1)), requireHeld(ids(1)),
	}
}

var oldSide, newSide, bothSides = ids(1, 2, 3), ids(4, 5, 6), ids(1, 2, 3, 4, 5, 6)

// These rows follow "Moving Kafka to its own ensemble" in docs/kafka.md.
var splittingRunbooks = []runbook{{
	name: "split-off-observers",
	steps: []step{
		servers(bothSides, 1, 2, 3, 4, 5, 6), observers(bothSides, 4, 5, 6),
		inTurn(oldSide, restart), start(newSide), hold(ids(4)),
		servers(oldSide, 1, 2, 3), inTurn(oldSide, restart), requireHeld(newSide), write("b"),
		stop(ids(4, 6)), visit(oldSide), stop(ids(5)), observers(newSide),
		splitOff(byGuide, 4, 5, 6), write("c"),
		turnTo(oldSide), awaitService, visit(oldSide), turnTo(newSide),
	},
}, {
	name: "split-into-three-and-three-voters",
	size: 6,
	steps: []step{
		hold(ids(4)), write("b"), stop(all), splitOff(byGuide, 1, 2, 3),
		splitOff(byStatus, 4, 5, 6), write("c"),
		turnTo(oldSide), awaitService, visit(oldSide), turnTo(newSide),
	},
}}

// splitOff starts stopped members as an ensemble of their own, which must still have the session.
func splitOff(start func(who) step, list ...int) step {
	side := ids(list...)
	return sequence(turnTo(side), servers(side, list...), start(side), requireHeld(side))
}

// byStatus finds that the members wait, and adds the flag to the command in "zebu status".
func byStatus(side who) step { return startWithout(side, keepSessions) }

// byGuide recovers the member with the highest zxid before any of them starts.
func byGuide(side who) step {
	const command = acceptLoss + " " + keepSessions + " --config zoo.cfg"
	return sequence(onPeer(start(side)), onZebu(func(s *site) {
		zxids := map[*member]uint64{}
		for _, m := range side(s) {
			s.editServerLines(m)
			out, err := s.shell(m, command+` --dry-run | sed -n 's/^State: *zxid \(\w*\).*/\1/p'`)
			require.NoError(s.T, err)
			zxids[m], err = strconv.ParseUint(strings.TrimSpace(out), 0, 64)
			require.NoError(s.T, err)
		}
		members := side(s)
		slices.SortFunc(members, func(a, b *member) int { return cmp.Compare(zxids[b], zxids[a]) })
		sh(ids(members[0].ID), command)(s)
		for _, m := range members {
			launch(ids(m.ID))(s)
		}
	}, awaitService))
}

// editServerLines writes the server lines of a stopped member, which launch does only at a start.
func (s *site) editServerLines(m *member) {
	script := `sed -i '/^server\./d' zoo.cfg`
	for _, id := range s.configs[m].servers {
		script += "; echo '" + serverLine(s.Member(id)) + "' >>zoo.cfg"
	}
	sh(ids(m.ID), script)(s)
}
