package mutant

func init() { Bugs = append(Bugs, etcdBugs...) }

// etcdBugs are the known bugs in what the etcd API promises about changes of leader.
var etcdBugs = []Bug{
	bug("EtcdWriteGivenUp", "an etcd write fails when its server's role ends",
		never("replica/etcdresume.go", `k.keepsWrites`)),
	bug("EtcdWriteNotFound", "an etcd write is not looked for in the history, and is repeated",
		instead("replica/etcd.go", `k.takeWrite(«w.session»`, `0`)),
	bug("EtcdWriteForgotten", "an etcd write that was never committed gets no answer",
		skip("replica/etcdresume.go", `k.failWrites(mvcc.ErrNoLeader)`)),
	bug("EtcdWriteRepeatedInEpoch", "an etcd write is repeated although the leader still has it",
		always("replica/etcdresume.go", `k.epoch > before`)),
	bug("EtcdWriteWaitsInEpoch", "an etcd write that was lost with a link gets no answer",
		skip("replica/etcdresume.go", `r.propose(&Call{Kind: Propose}, proto.OpError, nil)`)),
	bug("EtcdWriteRepeatedAfterSnapshot", "an etcd write is repeated although a snapshot has it",
		skip("replica/etcd.go", `k.failWrites(mvcc.ErrUnknown)`)),
	bug("LeaseNotConfirmed", "a leader answers a keepalive without asking a quorum",
		always("replica/etcdlease.go", `r.standalone`)),
	bug("LeaseConfirmedByAnyLearner", "a learner's keepalive counts as the answer of a quorum",
		always("replica/etcdlease.go", `m.leader.ConfirmedBy(q.from)`)),
	bug("LeasesNotRestarted", "a new leader counts the TTL of leases from the start of its process",
		instead("replica/etcd.go", `mvcc.NewLessor(«r.now.Mono»`, `-r.leaseExtension()`)),
}
