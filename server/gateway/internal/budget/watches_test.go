package budget

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

type heavyWatches struct{ lacks bool }

func (w heavyWatches) Holdings() (own, excess int64, lacks bool) { return 1 << 20, 1 << 20, w.lacks }

// A proxy's connection must survive for as long as it is not its watches that take the memory.
func TestKeepalivesProtectAConnectionButNotItsUnreadWatches(t *testing.T) {
	withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
		l := c[0].limit
		c[0].AddWatches(heavyWatches{})()
		c[1].AddWatches(heavyWatches{})
		c[2].AddWatches(heavyWatches{lacks: true}) // it reads
		c = c[:2]
		for _, conn := range c {
			conn.BeginOutput()
		}
		for checks := range stallChecks + 1 {
			l.closeUnreadWatches()
			assert.Contains(t, l.conns, c[0], "its watch stream has ended")
			assert.Equal(t, checks < stallChecks, len(l.conns) == 3, "after %d checks", checks)
			for _, conn := range c {
				conn.NewReservation().Attach(nil).Free() // a small response is sent
			}
			l.check()
			assert.False(t, c[0].isStalled())
		}
	})
}

func TestUnreadWatchesStayUnlessAnotherConnectionWaits(t *testing.T) {
	withClients(t, 1000, 2, func(t *testing.T, c []*Conn) {
		c[1].AddWatches(heavyWatches{})
		c[0].unreadChecks = stallChecks
		for _, lacks := range []bool{false, true} {
			c[0].AddWatches(heavyWatches{lacks})
			c[0].limit.closeUnreadWatches()
			assert.Len(t, c[0].limit.conns, 2)
		}
	})
}

type greedyWatches struct{}

func (greedyWatches) Holdings() (own, excess int64, lacks bool) { return 1 << 20, 1 << 30, true }

func TestLastWaitingConnectionStays(t *testing.T) {
	withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
		for _, conn := range c {
			conn.AddWatches(greedyWatches{})
			conn.unreadChecks = stallChecks
		}
		c[0].limit.closeUnreadWatches()
		assert.Len(t, c[0].limit.conns, 1)
	})
}
