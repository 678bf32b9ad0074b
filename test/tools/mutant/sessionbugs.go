package mutant

func init() { Bugs = append(Bugs, sessionBugs...) }

// sessionBugs concern clients that stay connected through an election, and the leases of sessions.
var sessionBugs = []Bug{
	// Requests and events during an election.
	bug("KeptRequestNotFound", "a request is not looked for in the history after an election",
		after("replica/internal/conns/suspend.go", `matchInterruptedWrite(hdr *proto.TxnHeader) {`,
			`return`),
		never("replica/internal/conns/suspend.go", `case «c.moved»:`)),
	bug("KeptRequestsNotSent", "requests that the old leader has lost are not sent again",
		skip("replica/internal/conns/suspend.go", `x.toResend = append(x.toResend, c)`)),
	bug("KeptSyncsSkipped", "a sync gets no answer if the write after it is in the history",
		skip("replica/internal/conns/suspend.go", `t.pending.push(sync)`)),
	bug("KeptBodyOverwritten", "a leader reuses the memory of requests that it may send again",
		always("replica/internal/conns/suspend.go", `t.pending.len() == 0`)),
	bug("ReplayFiresNoWatches", "transactions at the end of a role fire no watches",
		Edit{"replica/apply.go", `x.sendEvents()`, "if !$bug || committed { $0 }"}),
	bug("RevalidationNotRepeated", "the next leader is not asked about a client that resumes",
		skip("replica/service.go", `x.resumeGlobal(h)`)),
	bug("LocalSessionsEndWithRole", "local sessions are forgotten although their clients stay",
		always("replica/internal/conns/local.go", `AllowLocal() { if «t.locals == nil»`)),
	bug("WriteBeforeUpgradeExpires", "a new leader does not know its client's session as local",
		never("replica/internal/conns/suspend.go", `slices.ContainsFunc(unsettled, creates)`)),
	bug("ResentToSameLeader", "a request is sent again to the leader that still has it",
		never("replica/internal/conns/suspend.go", `epoch <= x.suspension.epoch`)),
	bug("MovedSessionResent", "a request is sent again although its session has moved",
		never("replica/internal/conns/suspend.go", `case «c.moved»:`)),
	bug("ResumeWithoutClaim", "the move of a session is not recorded in the history",
		always("replica/internal/conns/claim.go", `if «!x.keepsClients» {`)),
	bug("UncommittedIsSent", "clients are answered between two roles",
		always("replica/internal/conns/read.go", `return «!t.suspension.active» &&`)),
	bug("ClientsKeptAfterTruncation", "clients stay connected when the state is replaced",
		skip("replica/service.go", `x.conns.AbandonSuspension()`)),
	bug("ClientsKeptWithoutLeader", "a server keeps its clients however long it has no leader",
		skip("replica/internal/conns/lease.go",
			`x.closeLongWaiting(x.now - x.suspension.since - joinTime)`)),

	// Idle sessions.
	bug("IdleAfterRenewal", "followers keep a session in their lists that the leader has renewed",
		skip("replica/internal/expiry/idle.go", `l.removed = append(l.removed, id)`)),

	// Leases.
	bug("AnswerWithoutLease", "a client is answered although its session may expire",
		always("replica/internal/conns/lease.go",
			`now <= c.lease.start+session.AnswerTime(c.Timeout)`)),
	bug("ConnectionOutlivesLease", "a connection stays open when its lease ends",
		never("replica/internal/conns/lease.go", `case «endsSoon» && (`)),
	bug("LeaseWithoutQuorum", "a leader grants leases without asking a quorum",
		never("replica/leases.go", `v.from == nil || !l.ConfirmedBy(v.from.ID)`)),
	bug("LeaseFromAnswer", "a lease counts from the leader's answer instead of the request",
		instead("replica/internal/conns/lease.go", `max(c.lease.start, «l.requestedAt»)`, `x.now`)),
	bug("LeaseNotKept", "a leader expires a session after its timeout, before its lease ends",
		skip("replica/service.go", `p.sessions.GrantLeases()`)),
	bug("OrderCutsLeaseShort", "the order to end a session deletes its ephemeral nodes at once",
		before("replica/orders.go", `a.Timeout = proto.Millis(timeout)`,
			`r.planOwn(req.Session, &requests.Request{Op: proto.OpCloseSession})`)),
	bug("OrderKeepsConnection", "a server goes on serving a session whose end is ordered",
		skip("replica/orders.go", `x.conns.Close(c)`)),
	bug("EventsRenewLease", "events keep the session of a dead client alive",
		always("replica/internal/conns/hold.go", `if «o.Reply» { x.wantLease`)),
}
