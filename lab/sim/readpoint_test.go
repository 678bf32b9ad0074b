package sim

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// sendEtcdRequest sends a request of an etcd user to a server.
func (s *script) sendEtcdRequest(u *etcdUser, h *Host, kind replica.CallKind, request mvcc.Message) {
	u.send(h, &etcdOp{kind: kind, request: request}, 0)
}

// Two of five machines are suspended: the leader's and a follower's. The others elect a new leader.
// When the two resume, they still follow each other. They are not a quorum, so they must not
// confirm reads.
func twoOfFiveReadNothing(t testing.TB) {
	for seed := range variants(t, 10) {
		s := newScript(t, seed, func(o *Options) { o.Voters, o.EtcdUsers, o.SessionTimeout = 5, 1, 30_000 })
		u, old := s.users[0], s.currentLeader()
		follower := s.others(old)[0]
		u.idle = true
		answered := func() bool { return u.op == nil }
		s.await("the user", answered)
		s.sendEtcdRequest(u, old, replica.Propose, &pb.PutRequest{Key: []byte("k0"), Value: []byte("old")})
		s.await("a put", answered)
		s.sendEtcdRequest(u, follower, replica.ReadIndex, &pb.RangeRequest{Key: []byte("k0")})
		s.await("a read", answered)
		s.suspendApart(old, follower)
		s.awaitAnotherLeader(old)
		for _, h := range s.others(old) {
			if h.m.Serving() && h.m.State() == proto.Leading {
				s.sendEtcdRequest(u, h, replica.Propose, &pb.PutRequest{Key: []byte("k0"), Value: []byte("new")})
			}
		}
		s.await("another put", answered)
		follower.Resume()
		old.Resume()
		u.idle = false // the user then continues
		s.sendEtcdRequest(u, follower, replica.ReadIndex, &pb.RangeRequest{Key: []byte("k0")})
		read := u.op
		s.await("the end of the read", func() bool { return u.op != read })
		s.finish()
	}
}
