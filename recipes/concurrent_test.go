package recipes

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
)

// unnoticedContext ends without waking anyone, as when a select prefers another ready case.
type unnoticedContext struct{ context.Context }

func (unnoticedContext) Done() <-chan struct{} { return nil }

func TestReadsEndWithoutAResult(t *testing.T) {
	t.Parallel()
	for _, want := range []error{context.Canceled, ErrClosed} {
		c := client(t)
		ctx, cancel := context.WithCancel(testContext(t))
		var reads atomic.Int64
		_, err := readAll(unnoticedContext{ctx}, c, []int{1}, func(*zk.Conn, int) (int, error) {
			if want == ErrClosed {
				c.stop(ErrClosed)
			} else {
				cancel()
			}
			if reads.Add(1) > 1 {
				return 0, nil
			}
			return 0, zk.ErrConnectionClosed
		})
		cancel()
		assert.ErrorIs(t, err, want)
		assert.EqualValues(t, 1, reads.Load(), "reads after %v", want)
	}
}
