package gateway_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// Without the event, an operator sees a healthy member whose client can never list its keys.
func TestRefusedResponseIsAnEvent(t *testing.T) {
	const whole = "it needs 3 MiB, and responses may use 1 MiB. " +
		"Raise the memory limit to at least 14 MiB (GOMEMLIMIT=12MiB)"
	filtered := prefixOf("k")
	filtered.MinModRevision, filtered.SortTarget = 1, pb.RangeRequest_VALUE // of unknown size
	deletion := &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}
	for want, call := range map[string]func(*testing.T, *server, pb.KVClient){
		"Range k up to l from local was refused: " + whole: func(t *testing.T, _ *server, kv pb.KVClient) {
			for range 2 { // a retry is no further event
				_, err := kv.Range(t.Context(), prefixOf("k"))
				require.EqualError(t, err, "rpc error: code = ResourceExhausted desc = etcdserver: "+
					"the response is larger than 1 MiB: request it in parts, with a limit")
			}
		},
		"Txn k up to l from local was refused: " + whole: func(t *testing.T, _ *server, kv pb.KVClient) {
			txn := txnOf(prefixOf("k"), 1)
			txn.Compare = []*pb.Compare{{Key: []byte("lock")}}
			require.Error(t, errorOf(kv.Txn(t.Context(), txn)))
		},
		"DeleteRange k up to l from local was refused: " + whole: func(t *testing.T, _ *server, kv pb.KVClient) {
			require.Error(t, errorOf(kv.DeleteRange(t.Context(), deletion)))
		},
		"Range k up to l from local was refused: it needs more than the 1 MiB that responses may use. Raise the memory limit, or": func(t *testing.T, _ *server, kv pb.KVClient) {
			require.Error(t, errorOf(kv.Range(t.Context(), filtered)))
		},
		"DeleteRange k up to l from local was refused: it needs more than the 1 MiB that responses may use. Raise the memory limit, or": func(t *testing.T, s *server, _ pb.KVClient) {
			body := strings.NewReader(`{"key": "aw==", "range_end": "bA==", "prev_kv": true}`)
			must.Get(readAll(must.Get(s.web(t).Post("http://inside/v3/kv/deleterange", "", body))(t).Body))(t)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := journal.NewJournal(zap.NewNop())
			defer j.Close()
			o := gateway.Options{MaxUnread: 1 << 20, JournalOptions: gateway.JournalOptions{Journal: j}}
			s := startInside(t, newNode(t, gatewaytest.Options{}), o)
			s.fill(t, "k", 25, 100_000)
			kv := pb.NewKVClient(s.dial(t))
			require.Error(t, errorOf(kv.Range(t.Context(), &pb.RangeRequest{})), "another error")
			full := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 1}
			must.Get(pb.NewMaintenanceClient(s.dial(t)).Alarm(t.Context(), full))(t)
			require.ErrorContains(t, errorOf(kv.Put(t.Context(), &pb.PutRequest{Key: []byte("a")})), "ResourceExhausted")
			call(t, s, kv)
			events := j.Latest(journal.Query{Kinds: []journal.Kind{journal.Memory}})
			events = slices.DeleteFunc(events, func(e journal.Event) bool { return e.Omitted > 0 })
			require.Len(t, events, 1, want)
			assert.Contains(t, events[0].Text, want)
			assert.Equal(t, []string{"k"}, events[0].Paths)
			assert.True(t, events[0].Etcd, "keys are shown only with etcd's permissions")
		})
	}
}
