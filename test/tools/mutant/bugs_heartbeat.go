package mutant

// heartbeatBugs are the known bugs of heartbeats, and of what elections and roles do with them.
var heartbeatBugs = []Bug{
	bug("SilenceIgnored", "followers stay with a silent leader until syncLimit",
		never("replica/internal/failover/monitor.go",
			`m.el.QuorumCannotReach(leader, peers.IsUnresponsive(leader) || m.leaderCannotServe(s))`)),
	bug("FollowerPanics", "a follower leaves a leader that only it finds silent",
		alsoIf("election/reach.go", `e.verifier.HasQuorum(e.matching)`, `here`)),
	bug("OwnPauseCounts", "a server holds the time of its own pause against the others",
		instead("election/peers.go", `min(now-ps.now, maxStep)`, `now - ps.now`)),
	bug("AvoidedInTurn", "a failed winner is elected again after the attempt to join the next one",
		skip("election/peers.go", `p.avoidUntil += d`)),
	bug("StuckWinnerKept", "a winner that never sees its quorum is elected again and again",
		skip("election/peers.go", `p.mayBeStuck = slices.ContainsFunc(voters, ps.Plain)`)),
	bug("PlainVoterLedBack", "a server retries a failed winner, and a plain voter follows it there",
		never("election/peers.go", `slices.ContainsFunc(ps.list, ps.awaitsFollowers)`)),
	bug("FixedLimit", "the limit for silence does not follow the round trip",
		skip("election/peers.go", `p.delay, p.delayAt = d, ps.clock`)),
	bug("PlainLeaderIsSilent", "a leader without heartbeats is taken for silent",
		instead("election/peers.go", `p.plain, p.heardAt = «!heartbeats», ps.clock`, `false`)),
	bug("LeaderIgnoresSilence", "a leader without followers serves until syncLimit",
		always("replica/internal/failover/monitor.go", `if «f.MayBeAlone» {`)),
	bug("NeverStandsBack", "a server that no quorum can follow remains a candidate",
		always("election/reach.go", `«isFirst» || e.oracle`)),
	bug("EndNotPassedOn", "a server does not act on the news that a leadership is over",
		skip("replica/internal/failover/monitor.go", `m.el.SetEnded(h.Ended)`)),
	bug("NeedsQuorumOfWords", "a server that hears only the leader never joins it",
		never("election/recv.go", `e.joinsWithoutQuorum(&v)`)),
	bug("DeadLinkIgnored", "followers keep a dead link while heartbeats arrive",
		never("replica/internal/failover/monitor.go", `return «s.GetsPings» &&`)),
	bug("EmptyTakesWord", "a server without a history gives a replaced leader a quorum again",
		instead("election/reach.go", `!e.hasData() || e.epoch == 0`, `false`)),
}

func init() { Bugs = append(Bugs, heartbeatBugs...) }
