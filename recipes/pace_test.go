package recipes

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/must"
)

// TestPeriodEndsBeforeACutOffFollowersLease has a follower that is cut off from its leader, and
// responds for as long as docs/protocol/sessions.md#leases allows.
func TestPeriodEndsBeforeACutOffFollowersLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slack = 250 * time.Millisecond
		cut := time.Now()
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			if s.n > 0 {
				return
			}
			s.grant(1)
			for r := s.read(); r != nil; r = s.read() {
				if time.Since(cut) < scriptedTimeout/3+slack {
					s.write(r[:4], int64(7), int32(0))
				}
			}
		})
		<-must.Get(c.session(t.Context()))(t).ctx.Done()
		assert.LessOrEqual(t, time.Since(cut)+c.SafetyMargin(), scriptedTimeout+slack)
	})
}

// TestPeriodOutlastsAFailover lets the server fail just before it would respond to a ping.
func TestPeriodOutlastsAFailover(t *testing.T) {
	for _, failure := range []string{"election", "silent server"} {
		inVirtualTime(t, failure, func(t *testing.T) {
			c, count := connectScripted(t, Options{}, func(s *scripted) {
				assert.EqualValues(t, scriptedTimeout.Milliseconds(), s.timeout)
				if s.n > 0 {
					if failure == "election" {
						time.Sleep(scriptedTimeout/3 - time.Millisecond)
					}
					s.serve(1)
					return
				}
				s.grant(1)
				s.respond(0)
				s.read()
				if failure == "silent server" {
					_, _ = io.Copy(io.Discard, s)
				}
			})
			s := must.Get(c.session(t.Context()))(t)
			time.Sleep(3 * scriptedTimeout)
			assert.NoError(t, s.ctx.Err())
			assert.EqualValues(t, 2, count.Load())
		})
	}
}

func TestSlowResponseKeepsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			request := s.read()
			go func() { _, _ = io.Copy(io.Discard, s) }()
			_, _ = s.Write(append([]byte{0, 0, 0, 84}, request[:4]...))
			for range 80 {
				time.Sleep(scriptedTimeout / 130)
				_, _ = s.Write([]byte{0})
			}
		})
		_, _, err := c.conn.Exists("/")
		assert.NoError(t, err)
	})
}
