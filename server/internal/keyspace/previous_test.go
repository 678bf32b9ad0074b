package keyspace

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/data/persist"
	"zebu/mvcc"
	"zebu/server/internal/env"
)

func TestCatchingUpWaitsForUnsentPreviousValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := env.New(nil, nil, nil)
		e.Memory = 64 << 20 // an eighth is for previous values
		s := New(e, nil, &persist.Keys{}, &persist.Recovered{})
		const size = 3 << 20 // does not block a stream
		queue := func(event *mvccpb.Event, streams int) (first *WatchStream) {
			var out []mvcc.WatchResponse
			events := []*mvccpb.Event{event}
			for range streams {
				out = append(out, mvcc.WatchResponse{Stream: s.OpenWatches().id, Events: events, Bytes: size})
			}
			s.queueResponses(nil, out)
			return s.streams[out[0].Stream]
		}
		waits := func() time.Duration {
			start := time.Now()
			s.awaitRoomForPrevious()
			return time.Since(start)
		}
		deletion := &mvccpb.Event{PrevKv: &mvccpb.KeyValue{}}
		for range 2 {
			queue(&mvccpb.Event{}, 1)
			queue(deletion, 5)
			reader := queue(deletion, 1)
			require.Zero(t, waits(), "with two distinct responses")
			queue(deletion, 1)
			go func() {
				time.Sleep(time.Second)
				_, _ = reader.Next(t.Context())
				time.Sleep(time.Second)
				_, _ = reader.Next(t.Context())
			}()
			assert.Equal(t, 2*time.Second, waits(), "until one is sent")
			queue(deletion, 1)
			assert.Equal(t, RequestTimeout, waits(), "if none is sent")
			assert.Zero(t, s.unsentPrevious.Load())
		}
	})
}
