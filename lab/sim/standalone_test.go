package sim

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
)

// writeStandalone runs a stopped server standalone. One session changes a znode that the model does
// not have, and closes. The checkers take the result for committed. A new history begins in
// firstEpoch, which is 0 unless it has been restored.
func (s *script) writeStandalone(h *Host, firstEpoch proto.Epoch) {
	t := s.t
	require.NoError(t, h.open(h.disk))
	h.history.Member, h.history.Replayed = false, nil
	found, err := h.history.Recover(h.clock())
	require.NoError(t, err)
	r, conn := found.Replica, &replica.Conn{}
	before := r.Applied()
	if before == 0 && firstEpoch > 0 {
		z := proto.MakeZxid(firstEpoch, 1)
		hdr := proto.TxnHeader{ClientID: 1, Zxid: z, Type: proto.OpCloseSession}
		var b storage.Batch
		b.Add(z, hdr.Append(nil))
		require.NoError(t, errors.Join(h.store.Log().Append(&b), r.Replay(&hdr, nil), r.Lead()))
	}
	commit := func(plan func()) {
		var b storage.Batch
		r.LendLog(&b)
		plan()
		require.NoError(t, h.store.Log().Append(&b))
		for i := range b.Len() {
			require.NoError(t, r.Apply(b.Txn(i)))
		}
	}
	set := proto.SetDataRequest{Path: proto.SystemPath, Data: []byte("x"), Version: -1}
	commit(func() { r.Connect(conn, &proto.ConnectRequest{Timeout: 4000}, h.mono()) })
	write := &replica.Request{Xid: 1, Op: proto.OpSetData, Body: set.Append(nil)}
	commit(func() { r.Submit(conn, write) })
	commit(func() { r.Submit(conn, &replica.Request{Xid: 2, Op: proto.OpCloseSession}) })
	_, err = h.store.WriteSnapshot(r.Image())
	require.NoError(t, err)
	require.NoError(t, h.store.Close())

	c, z := &s.check, r.Applied()
	h.rep = r
	c.states[z] = &state{checksums: c.checksumsOf(h), tree: c.states[before].tree, parent: before}
	c.committed, c.isCommitted[z] = append(c.committed, z), true
	h.stop(false)
}

// The first attempt to grow fails when some added servers have entered the epoch, but server 1 has
// not. It continues standalone, and the second attempt must keep those writes.
func standaloneServerIsRolledBack(t testing.TB) {
	needsNewEnsemble(t)
	for variant := range variants(t, 8) {
		c := []struct{ voters, entered int }{{3, 2}, {3, 1}, {5, 2}, {5, 3}}[variant%4]
		epoch := proto.Epoch(variant / 4)
		all := list(1, 2, 3, 4, 5)[:c.voters]
		s := site{script: newStoppedScript(t, 1, func(o *Options) {
			o.Voters, o.SnapSync = c.voters, true // the model lacks the standalone transactions
		})}
		s.off(all...)
		s.Start()
		s.writeStandalone(s.host(1), epoch)
		added := all[1 : 1+c.entered]
		s.hooks.sending = func(h *Host, p *proto.QuorumPacket) {
			if p.Type == proto.PacketAck {
				s.Cut(h.node, s.host(1).node)
			}
		}
		s.run(all, append(list(1), added...)...)
		s.off(all...)
		s.hooks.sending = nil
		for _, id := range added {
			s.Heal(s.host(id).node, s.host(1).node)
			require.Greater(t, s.host(id).entered, epoch)
		}
		require.Equal(t, epoch, s.host(1).entered)

		s.writeStandalone(s.host(1), epoch)
		s.run(all, all[1:]...)
		s.run(all, 1)
		if s.newestLeader() == nil {
			advice := (&procedure{site: s}).status()
			require.Len(t, advice, 1)
			require.Contains(t, advice[0], quorum.StandaloneIsAhead)
			s.off(all[1:]...)
			for _, id := range all[1:] {
				s.wipe(id, true)
			}
			s.run(all, all[1:]...)
			s.commit()
		}
	}
}

func init() {
	scenarios = append(scenarios,
		scenario{"a standalone server is rolled back", standaloneServerIsRolledBack,
			[]string{"StandaloneNotAsked"}})
}
