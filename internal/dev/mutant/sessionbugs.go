package mutant

func init() { Bugs = append(Bugs, sessionBugs...) }

// sessionBugs concern clients that stay connected through an election, and the leases of sessions.
var sessionBugs = []Bug{
	// Requests and events during an election.
	bug("KeptRequestNotFound", "a request is not looked for in the history after an election",
		after("replica/suspend.go", `findKept(hdr *proto.TxnHeader) {`, `return`),
		never("replica/suspend.go", `case «c.moved»:`)),
	bug("KeptRequestsNotSent", "requests that the old leader has lost are not sent again",
		skip("replica/suspend.go", `r.senders = append(r.senders, c)`)),
	bug("KeptSyncsSkipped", "a sync gets no answer if the write after it is in the history",
		skip("replica/suspend.go", `r.pending.push(sync)`)),
	bug("KeptBodyOverwritten", "a leader reuses the memory of requests that it may send again",
		always("replica/suspend.go", `r.pending.len() == 0`)),
	bug("ReplayFiresNoWatches", "transactions at the end of a role fire no watches",
		skip("replica/suspend.go", `«r.sendEvents(r.applied)» r.noticeMove`)),
	bug("RevalidationNotRepeated", "the next leader is not asked about a client that resumes",
		skip("replica/suspend.go", `r.resumeGlobal(v.conn, v.at)`)),
	bug("LocalSessionsEndWithRole", "local sessions are forgotten although their clients stay",
		always("replica/role.go", `r.locals == nil`)),
	bug("WriteBeforeUpgradeExpires", "a new leader does not know its client's session as local",
		never("replica/suspend.go", `slices.ContainsFunc(kept, creates)`)),
	bug("ResentToSameLeader", "a request is sent again to the leader that still has it",
		never("replica/ready.go", `m.current <= m.r.suspension.epoch`)),
	bug("MovedSessionResent", "a request is sent again although its session has moved",
		never("replica/suspend.go", `case «c.moved»:`)),
	bug("ResumeWithoutClaim", "the move of a session is not recorded in the history",
		always("replica/claim.go", `if «!r.keepsClients» {`)),
	bug("UncommittedIsSent", "clients are answered between two roles",
		always("replica/hold.go", `return «!r.suspension.active» &&`)),
	bug("ClientsKeptAfterTruncation", "clients stay connected when the state is replaced",
		skip("replica/role.go", `r.voidSuspension()`)),
	bug("ClientsKeptWithoutLeader", "a server keeps its clients however long it has no leader",
		skip("replica/lease.go", `r.limitSuspension()`)),

	// Leases.
	bug("AnswerWithoutLease", "a client is answered although its session may expire",
		always("replica/lease.go", `now <= c.lease.start+session.AnswerTime(c.Timeout)`)),
	bug("ConnectionOutlivesLease", "a connection stays open when its lease ends",
		never("replica/lease.go", `case «endsSoon» && (`)),
	bug("LeaseWithoutQuorum", "a leader grants leases without asking a quorum",
		always("replica/renew.go", `m.leader.ConfirmedBy(v.from)`)),
	bug("LeaseFromAnswer", "a lease counts from the leader's answer instead of the request",
		instead("replica/lease.go", `max(c.lease.start, «l.askedAt»)`, `r.now.Mono`)),
	bug("LeaseNotKept", "a leader expires a session after its timeout, before its lease ends",
		skip("replica/role.go", `r.tracker.GrantLeases()`)),
	bug("EventsRenewLease", "events keep the session of a dead client alive",
		always("replica/hold.go", `if «o.Reply» { r.wantLease`)),
}
