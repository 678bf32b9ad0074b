package habits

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

var oldSide, newSide = ids(1, 2, 3), ids(4, 5, 6)

// These rows follow "Moving Kafka to its own ensemble" in docs/kafka.md.
var splittingRunbooks = []runbook{{
	name: "split-off-observers",
	steps: []step{
		servers(newSide, 1, 2, 3, 4, 5, 6), observers(newSide, 4, 5, 6), start(newSide),
		hold(ids(4)), write("b"), stop(newSide), observers(newSide), splitOff(4, 5, 6), write("c"),
		turnTo(oldSide), awaitService, visit(oldSide), turnTo(newSide),
	},
}, {
	name: "split-into-three-and-three-voters",
	size: 6,
	steps: []step{
		hold(ids(4)), write("b"), stop(all), splitOff(1, 2, 3), splitOff(4, 5, 6), write("c"),
		turnTo(oldSide), awaitService, visit(oldSide), turnTo(newSide),
	},
}}

// splitOff starts stopped members as an ensemble of their own, which must still have the session.
func splitOff(list ...int) step {
	side := ids(list...)
	return sequence(turnTo(side), servers(side, list...), startWithout(side, keepSessions),
		requireHeld(side))
}
