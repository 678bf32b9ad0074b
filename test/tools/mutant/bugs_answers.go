package mutant

func init() { Bugs = append(Bugs, answerBugs...) }

// answerBugs give a client a wrong part of an answer, a needless error, or no answer.
var answerBugs = []Bug{
	bug("SyncWithoutPath", "the reply to a sync lacks its path",
		skip("replica/internal/conns/submit.go", `p.path = strings.Clone(path)`)),
	bug("OldEventOfWrongType", "a change during a reconnection is reported as a creation",
		instead("replica/internal/reads/watches.go", `proto.EventNodeDataChanged`,
			`proto.EventNodeCreated`)),
	bug("OldEventRepeated", "a client that reconnects gets an event for a change that it saw",
		alsoIf("replica/internal/reads/watches.go", `n.Mzxid() > sw.RelativeZxid`,
			`n.Mzxid() == sw.RelativeZxid`)),
	bug("OwnWriteIsMove", "a client that has written loses its connection in the next election",
		always("replica/internal/conns/claim.go", `t.keepsClients && «!isOwn»`)),
	bug("EarlierProposalConfirmsSync", "a sync relies on the quorum of an earlier proposal",
		never("replica/internal/conns/sync.go", `s.proposed >= z`)),
	bug("ExpiryNotConfirmed", "a leader reports an unknown session as expired without a quorum",
		instead("replica/sessions.go", `l.revalidations.Push(«ticket»`, `0`)),
	bug("ReadJoinsEarlierQuestion", "an etcd read gets the read index of an earlier question",
		before("replica/internal/etcdcalls/call.go", `s.readers = append(s.readers, c)`,
			`if n := len(s.asks); n > 0 && s.asks[n-1].id == s.readIndexAsk {
				s.asks[n-1].calls = append(s.asks[n-1].calls, c); return }`)),
	bug("ReadersOutliveRole", "etcd reads that wait for the next question are never answered",
		instead("replica/internal/etcdcalls/service.go", `slices.Concat(«s.readers»,`, `nil`)),
	bug("LostWriteNotRepeated", "an etcd write that was lost with a link has an unknown result",
		instead("replica/internal/etcdcalls/writes.go", `return c } d.Finish(c, «mvcc.ErrNoLeader»)`,
			`mvcc.ErrUnknown`)),
	bug("WritesKeepFirstEpoch", "after an election, a return to the same leader counts as another",
		Edit{"replica/internal/etcdcalls/writes.go", `w.epoch = epoch`,
			"if !$bug || w.epoch == 0 { $0 }"}),
	bug("TransferNotForgotten", "after a move of the leader, each role ends as if by a move",
		skip("replica/internal/etcdcalls/writes.go", `w.transferComplete = false`)),
	bug("KeepAliveForgotten", "a keepalive that waits for a revocation is never answered",
		skip("replica/internal/etcdcalls/lease.go", `d.resumeKeepAlives(mvcc.LeaseID(q.ID))`)),
	bug("MoveForgotten", "a move of the leader is not answered if its role ends first",
		skip("replica/transfer.go", `kv.Finish(l.transferCall, mvcc.ErrFenced)`)),
	bug("PreviousValueIsNew", "an etcd event has the new value as its previous one",
		instead("mvcc/store.go", `s.index.findKey(key, «rev-1»)`, `rev`)),
}
