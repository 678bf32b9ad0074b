package links

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/zab"
)

func TestBatchTimings(t *testing.T) {
	var m batchTimings
	var cursor uint64
	seen := func(z proto.Zxid) (n int) {
		m.pass(&cursor, z, func(*batchTiming) { n++ })
		return n
	}
	assert.Zero(t, seen(9), "a batch before the first")
	m.add(batchTiming{zxid: 3})
	m.add(batchTiming{zxid: 5})
	if got := seen(4); got != 1 {
		t.Errorf("%d batches end by 4, want 1", got)
	}
	if got := seen(5); got != 1 {
		t.Errorf("%d more by 5, want 1", got)
	}
	for z := proto.Zxid(6); z < 6+2*maxBatchTimings; z++ {
		m.add(batchTiming{zxid: z})
	}
	if got := seen(1 << 40); got != maxBatchTimings {
		t.Errorf("%d batches for one that lags far behind, want the last %d", got, maxBatchTimings)
	}
}

func proposalOf(z proto.Zxid, at proto.Millis) zab.Write {
	hdr := proto.TxnHeader{Zxid: z, Time: at, Type: proto.OpSetData}
	return zab.Write{Kind: zab.AppendTxn, Txn: zab.Txn{Zxid: z, Data: hdr.Append(nil)}}
}

func TestTxnTime(t *testing.T) {
	w := proposalOf(7, 1795242244238)
	assert.EqualValues(t, 1795242244238, txnTime(w.Txn.Data))
	assert.Zero(t, txnTime(w.Txn.Data[:20]), "cut off")
}

// TestLeaderStats simulates a proposal of a leader, its acknowledgements and its commit.
func TestLeaderStats(t *testing.T) {
	met := metrics.New()
	st := newStats(met, 3)
	st.Advance(100)
	st.SetRole(proto.Looking)
	st.Advance(150)
	st.SetRole(proto.Leading)
	st.SetStage(status.Synchronization, proto.Leading)
	st.Advance(180)
	st.SetStage(status.Broadcast, proto.Leading)
	st.recordLink(1, false)
	for _, p := range []proto.PacketType{proto.PacketDiff, proto.PacketUpToDate} {
		st.recordSync(st.links[1], p)
	}
	now := proto.Millis(time.Now().UnixMilli())
	st.Proposed([]zab.Write{proposalOf(1<<32+1, now), {Kind: zab.SaveConfig}, proposalOf(1<<32+2, now)})
	st.received(1, []proto.QuorumPacket{{Type: proto.PacketAck, Zxid: 1<<32 + 1}}, true)
	met.AckLatency.Each(func(string, *metrics.Summary) { t.Error("half a batch is acknowledged") })
	if t.Failed() {
		return
	}
	st.received(1, []proto.QuorumPacket{{Type: proto.PacketAck, Zxid: 1<<32 + 2}, {Type: proto.PacketRevalidate}}, true)
	st.Applied(2, 1<<32+2, time.Now(), time.Now(), proto.Leading)
	for name, got := range map[string][2]int64{
		"looking":            {met.LookingCount.Count(), 1},
		"election time":      {met.ElectionTime.Sum(), 50},
		"unavailable":        {met.LeaderUnavailableTime.Sum(), 80},
		"diffs":              {met.DiffCount.Count(), 1},
		"diffs in flight":    {met.InflightDiffCount.Max(), 1},
		"proposals":          {met.ProposalCount.Count(), 2},
		"commits":            {met.CommitCount.Count(), 2},
		"quorums":            {met.QuorumAckLatency.Count(), 1},
		"quorum stage":       {met.QuorumTime.Count(), 1},
		"revalidations":      {met.RevalidateCount.Count(), 1},
		"packets":            {st.links[1].received, 3},
		"last proposal size": {st.proposals.load().Last, 32},
	} {
		assert.Equal(t, got[0], got[1], name)
	}
	met.AckLatency.Each(func(key string, s *metrics.Summary) {
		if key != "1" || s.Count() != 1 {
			t.Errorf("%d acknowledgements of %s, want 1 of 1", s.Count(), key)
		}
	})
	st.removeLink(1)
	assert.EqualValues(t, 2, met.InflightDiffCount.Count(),
		"a synchronised learner that leaves is counted again")
}
