package inbox

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/replica"
)

// push adds items in a goroutine, and returns when that has ended or waits.
func push(in *Inbox, items []Item) <-chan bool {
	result := make(chan bool, 1)
	go func() { result <- in.Push(items) }()
	synctest.Wait()
	return result
}

func TestReadersWaitWhileTheInboxIsFull(t *testing.T) {
	large := make([]Item, 1)
	large[0].Request.Body = make([]byte, 8<<20)
	one := []Item{{Request: replica.Request{Body: []byte{1}}}}
	for name, limit := range map[string][]Item{"items": make([]Item, 16<<10), "bytes": large} {
		synctest.Test(t, func(t *testing.T) {
			in := New()
			defer in.Close()
			for round := range 2 {
				if len(push(in, limit)) == 0 || len(push(in, one)) == 0 {
					t.Fatalf("%s, round %d: a reader waits below the limit", name, round)
				}
				first, second := push(in, one), push(in, one)
				require.LessOrEqual(t, len(first)+len(second), 0,
					"%s, round %d: a reader does not wait above the limit", name, round)
				got := len(in.Take())
				assert.Equal(t, len(limit)+1, got, "%s: items", name)
				synctest.Wait()
				require.Len(t, in.Take(), 2, "%s, round %d: readers have continued", name, round)
			}
		})
	}
}

func TestCloseEndsTheWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := New()
		in.Push(make([]Item, MaxItems+1))
		waiting := push(in, make([]Item, 1))
		in.Close()
		if <-waiting {
			t.Error("a closed inbox has taken an item")
		}
	})
}

func TestLoopIsWokenUnlessTheReaderHasRunIt(t *testing.T) {
	for _, ran := range []bool{false, true} {
		in := New()
		in.RunInline = func() bool { return ran }
		in.PushAndRun([]Item{{}})
		if woken := len(in.Woken()) > 0; woken == ran {
			t.Errorf("ran inline: %t, woken: %t; want exactly one", ran, woken)
		}
	}
}
