package budget

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

func TestStalledConnectionIsClosedOnlyIfThatHelpsAReader(t *testing.T) {
	const none = -1
	type asks [][2]int64 // a connection and a size; connections 0 and 1 stall
	for name, row := range map[string]struct {
		held, waiting asks
		closed        int
	}{
		"the larger share":  {asks{{0, 300}, {1, 500}}, asks{{2, 400}}, 1},
		"a stalled waiter":  {asks{{0, 600}, {1, 100}}, asks{{1, 500}}, none},
		"a claim is ahead":  {asks{{0, 400}, {2, 400}}, asks{{3, 900}, {4, 650}, {5, 300}}, none},
		"no claim is ahead": {asks{{0, 400}, {2, 400}}, asks{{2, 900}, {3, 300}}, 0},
		"for the reserve":   {asks{{2, 1000}, {0, 60}}, asks{{3, 900}, {4, 60}}, 0},
	} {
		withClients(t, 1000, 6, func(t *testing.T, c []*Conn) {
			closed := func() int {
				found, _ := c[0].limit.check()
				return slices.Index(c, found)
			}
			for _, a := range row.held {
				require.False(t, large(t, c[a[0]], a[1]).waits(), name)
			}
			c[0].BeginOutput()
			c[1].BeginOutput()
			for _, a := range row.waiting {
				require.True(t, large(t, c[a[0]], a[1]).waits(), name)
			}
			for range stallChecks {
				require.Equal(t, none, closed(), "%s: before minWait", name)
			}
			time.Sleep(minWait)
			for range 10 { // the order of the connections is random
				require.Equal(t, row.closed, closed(), name)
			}
		})
	}
}

func TestWrittenJSONIsProgress(t *testing.T) {
	withClients(t, 1000, 1, func(t *testing.T, c []*Conn) {
		c[0].BeginOutput()
		for range stallChecks {
			(&JSONCall{Conn: c[0]}).Written()
			c[0].limit.check()
		}
		require.False(t, c[0].isStalled())
	})
}

func TestRefusedConnectionIsReadIfNoWriteIsInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := New(1000, zap.NewNop()).Open(far)
		go func() { _, _ = near.Read(make([]byte, 1)) }()
		_, err := c.Write([]byte{0})
		require.NoError(t, err)
		c.wasRefused.Store(true)
		go func() { _, _ = near.Write([]byte{0}) }()
		_, err = c.Read(make([]byte, 1))
		require.NoError(t, err)
	})
}
