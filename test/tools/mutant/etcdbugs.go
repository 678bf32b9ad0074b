package mutant

func init() { Bugs = append(Bugs, etcdBugs...) }

// etcdBugs are the known bugs in what the etcd API promises about changes of leader.
var etcdBugs = []Bug{
	bug("EtcdWriteGivenUp", "an etcd write fails when its server's role ends",
		never("replica/internal/etcdcalls/writes.go", `(«d.writes.outliveRole» ||`)),
	bug("EtcdWriteNotFound", "an etcd write is not looked for in the history, and is repeated",
		instead("replica/internal/etcdcalls/dispatcher.go", `x.takeWrite(«w.session»`, `0`)),
	bug("EtcdWriteForgotten", "an etcd write that was never committed gets no answer",
		skip("replica/internal/etcdcalls/writes.go", `d.failWrites(mvcc.ErrNoLeader)`)),
	bug("EtcdWriteRepeatedInEpoch", "an etcd write is repeated although the leader still has it",
		always("replica/internal/etcdcalls/writes.go", `epoch > before`)),
	bug("EtcdWriteWaitsInEpoch", "an etcd write that was lost with a link gets no answer",
		skip("replica/internal/etcdcalls/writes.go",
			`d.propose(&Call{Kind: Propose}, proto.OpError, nil)`)),
	bug("EtcdWriteRepeatedAfterSnapshot", "an etcd write is repeated although a snapshot has it",
		skip("replica/internal/etcdcalls/dispatcher.go", `x.failWrites(mvcc.ErrUnknown)`)),
	bug("LeaseNotConfirmed", "a leader answers a keepalive without asking a quorum",
		always("replica/internal/etcdcalls/lease.go", `d.service.role == Standalone`)),
	bug("LeaseConfirmedByAnyLearner", "a learner's keepalive counts as the answer of a quorum",
		always("replica/leader.go", `l.ConfirmedBy(asker.ID)`)),
	bug("LeasesNotRestarted", "a new leader counts the TTL of leases from the start of its process",
		instead("replica/internal/etcdcalls/lease.go", `mvcc.NewLessor(«d.leaseTime()»`,
			`-d.margin.at(d.now)`)),
}
