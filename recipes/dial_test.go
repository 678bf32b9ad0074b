package recipes

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
)

// These tests run in virtual time, against scripted servers.

const scriptedTimeout = 12 * time.Second

// scripted is the server's end of a connection. A failed read or write shows in the next read.
type scripted struct {
	net.Conn
	n             int   // of the connection, from 0
	zxid, session int64 // from the connect request
	timeout       int32 // likewise
}

func (s *scripted) read() []byte {
	var size uint32
	if binary.Read(s, binary.BigEndian, &size) != nil {
		return nil
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(s, b); err != nil {
		return nil
	}
	return b
}

func (s *scripted) write(fields ...any) {
	var b []byte
	for _, f := range fields {
		b, _ = binary.Append(b, binary.BigEndian, f)
	}
	_, _ = s.Write(proto.AppendBuf(nil, b))
}

func (s *scripted) grant(session int64) {
	s.write(int32(0), int32(scriptedTimeout.Milliseconds()), session, int32(16), [16]byte{})
}

// respond responds to one request with an empty stat. It returns false if there is no request.
func (s *scripted) respond(code int32) bool {
	request := s.read()
	if request != nil {
		s.write(request[:4], int64(7), code, [68]byte{})
	}
	return request != nil
}

func (s *scripted) serve(session int64) {
	for s.grant(session); s.respond(0); {
	}
}

// connectScripted returns a client whose connections are served by script, after their connect
// request. It also returns the number of connections.
func connectScripted(t *testing.T, o Options, script func(*scripted)) (*Client, *atomic.Int64) {
	var count atomic.Int64
	o.SessionTimeout = scriptedTimeout
	o.Dial = func(string, string, time.Duration) (net.Conn, error) {
		if t.Context().Err() != nil {
			return nil, net.ErrClosed
		}
		near, far := net.Pipe()
		s := &scripted{Conn: far, n: int(count.Add(1) - 1)}
		go func() {
			defer far.Close()
			if b := s.read(); b != nil {
				s.zxid, s.session = int64(binary.BigEndian.Uint64(b[4:])), int64(binary.BigEndian.Uint64(b[16:]))
				s.timeout = int32At(b, 12)
				script(s)
			}
		}()
		return near, nil
	}
	c := must.Get(Connect([]string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}, o))(t)
	t.Cleanup(func() {
		if c.isClosed() {
			time.Sleep(time.Minute) // a second Close would wait for a mutex, which stops the clock
		}
		c.Close()
		time.Sleep(time.Hour) // go-zookeeper's goroutines and the scripts end
	})
	return c, &count
}

func withinMinutes(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func inVirtualTime(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

type stuckLogger struct{}

func (stuckLogger) Printf(string, ...any) { time.Sleep(time.Minute) }

func TestSessionEndsByOwnClock(t *testing.T) {
	for _, holder := range []string{"idle", "writing", "receiving events", "logging"} {
		inVirtualTime(t, holder, func(t *testing.T) {
			var o Options
			if holder == "logging" {
				o.Logger = stuckLogger{}
			}
			c, _ := connectScripted(t, o, func(s *scripted) {
				if s.n > 0 {
					return
				}
				s.grant(1)
				if holder != "writing" {
					go func() { _, _ = io.Copy(io.Discard, s) }()
				}
				for range 60 {
					time.Sleep(time.Second)
					if holder == "receiving events" {
						s.write(int32(-1), int64(-1), int32(0), int32(3), int32(3), int32(1), []byte("/"))
					}
				}
			})
			s, start := must.Get(c.session(t.Context()))(t), time.Now()
			<-s.ctx.Done()
			assert.Equal(t, scriptedTimeout/2, time.Since(start))
		})
	}
}

// TestQueuedResponsesDoNotExtendThePeriod has a server that gets no more requests, while its
// responses are still on their way.
func TestQueuedResponsesDoNotExtendThePeriod(t *testing.T) {
	for name, reads := range map[string]int{"reads": 10, "pings": 0} {
		inVirtualTime(t, name, func(t *testing.T) {
			lastRequest := make(chan time.Time, 1)
			c, _ := connectScripted(t, Options{}, func(s *scripted) {
				if s.n > 0 {
					return
				}
				s.grant(1)
				var requests [][]byte
				for range max(reads, 1) {
					requests = append(requests, s.read())
				}
				lastRequest <- time.Now()
				go func() { _, _ = io.Copy(io.Discard, s) }()
				for _, r := range requests {
					time.Sleep(scriptedTimeout / 5)
					s.write(r[:4], int64(7), int32(0), [68]byte{})
				}
			})
			s := must.Get(c.session(t.Context()))(t)
			time.Sleep(scriptedTimeout / 24) // before the first ping
			for range reads {
				go func() { _, _, _ = c.conn.Exists("/") }()
			}
			<-s.ctx.Done()
			assert.Equal(t, scriptedTimeout/2, time.Since(<-lastRequest))
			time.Sleep(scriptedTimeout / 2)
			assert.Nil(t, c.sessionByID(1), "a new period")
		})
	}
}

func TestResponsesThatRenewNoSession(t *testing.T) {
	for name, code := range map[string]int32{
		"credentials": 0,
		"expired":     codeSessionExpired,
		"moved":       codeSessionMoved,
	} {
		inVirtualTime(t, name, func(t *testing.T) {
			c, _ := connectScripted(t, Options{}, func(s *scripted) {
				if s.n == 0 {
					s.grant(1)
					s.respond(code)
					_, _ = io.Copy(io.Discard, s)
				}
			})
			s, start := must.Get(c.session(t.Context()))(t), time.Now()
			time.Sleep(scriptedTimeout / 24) // before the first ping
			if code == 0 {
				require.NoError(t, c.conn.AddAuth("digest", []byte("a:b")))
			} else {
				_, _, _ = c.conn.Exists("/")
			}
			<-s.ctx.Done()
			assert.Equal(t, scriptedTimeout/2, time.Since(start))
		})
	}
}

// TestPeriodAndLateCalls covers timers and responses that have waited for the client's mutex.
func TestPeriodAndLateCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{granted: grant{1, scriptedTimeout}, changed: make(chan struct{}), done: make(chan struct{})}
		respond := func(sent time.Time) *session {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.renewSession(sent)
			return c.current
		}
		assert.Nil(t, respond(time.Now().Add(-scriptedTimeout)), "an old response")
		first := respond(time.Now())
		time.Sleep(scriptedTimeout)
		second := respond(time.Now())
		first.timer.Reset(0)
		second.timer.Reset(0)
		time.Sleep(time.Second)
		assert.NoError(t, second.ctx.Err())
		c.stop(ErrClosed)
		assert.Nil(t, respond(time.Now()), "a closed client")
	})
}

func TestSendTimesOfOneXid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, start := sendTimes{byXid: map[int32][]time.Time{}}, time.Now()
		s.add(xidPing)
		time.Sleep(time.Second)
		s.add(xidPing)
		assert.Equal(t, start, s.take(xidPing))
		assert.Equal(t, start.Add(time.Second), s.take(xidPing))
		assert.Empty(t, s.byXid)
	})
}

// TestReadBeforeWatchesKeepsTheZxid answers a read before go-zookeeper has sent its watches.
func TestReadBeforeWatchesKeepsTheZxid(t *testing.T) {
	c := &trackedConn{dialer: &dialer{client: &Client{lastZxid: 7}}, hasSession: true}
	c.unanswered.byXid = map[int32][]time.Time{5: {time.Now()}}
	header := proto.ReplyHeader{Xid: 5, Zxid: 99}
	require.NoError(t, c.scan(proto.AppendBuf(nil, header.Append(nil))))
	assert.EqualValues(t, 7, c.client.lastZxid)
}

// TestSlowLinkKeepsThePeriod reads for many session timeouts, ten nodes per second.
func TestSlowLinkKeepsThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, count := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			requests := make(chan []byte, 2*maxReads)
			go func() {
				defer close(requests)
				for r := s.read(); r != nil; r = s.read() {
					requests <- r
				}
			}()
			for r := range requests {
				time.Sleep(100 * time.Millisecond)
				s.write(r[:4], int64(7), int32(0), [72]byte{})
			}
		})
		s := must.Get(c.session(t.Context()))(t)
		assert.Len(t, must.Get(c.getAll(withinMinutes(t), "/a", make([]string, 1000)))(t), 1000)
		assert.NoError(t, s.ctx.Err())
		assert.EqualValues(t, 1, count.Load(), "connections")
	})
}

func TestBlockedWriteDoesNotCostTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			if s.n > 0 {
				s.serve(1)
				return
			}
			s.grant(1)
			time.Sleep(time.Minute) // the first ping blocks
		})
		s := must.Get(c.session(t.Context()))(t)
		time.Sleep(time.Minute)
		assert.NoError(t, s.ctx.Err())
	})
}

// TestFailedWriteClosesTheConnection has a server that sends events, but receives nothing.
func TestFailedWriteClosesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, count := connectScripted(t, Options{}, func(s *scripted) {
			if s.n > 0 {
				s.serve(1)
				return
			}
			s.grant(1)
			for range 60 {
				time.Sleep(time.Second)
				s.write(int32(-1), int64(-1), int32(0), int32(3), int32(3), int32(1), []byte("/"))
			}
		})
		time.Sleep(2 * scriptedTimeout)
		assert.EqualValues(t, 2, count.Load(), "connections")
	})
}

func TestLateResponseBeginsAnotherPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, count := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			for range 2 {
				time.Sleep(scriptedTimeout * 7 / 24)
				s.write(int32(-1), int64(-1), int32(0), int32(3), int32(3), int32(1), []byte("/"))
			}
			for s.respond(0) {
			}
		})
		first := must.Get(c.session(t.Context()))(t)
		<-first.ctx.Done()
		assert.Equal(t, first.id, must.Get(c.session(withinMinutes(t)))(t).id)
		assert.EqualValues(t, 1, count.Load(), "connections")
	})
}

// TestZxidOfWatches loses connections after they have answered a read. The next one must ask for
// all changes since the watches were last known to be set.
func TestZxidOfWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := make(chan int64, 4)
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			hasWatches, hasPing := s.n == 0, s.n < 2 // later ones last until a ping
			for r := s.read(); r != nil && s.n <= cap(asked); r = s.read() {
				isRead := int32At(r, 0) >= 0 && int32At(r, 4) != opSetWatches
				if int32At(r, 4) == opSetWatches {
					asked <- int64(binary.BigEndian.Uint64(r[8:]))
					hasWatches = true
					if s.n < 3 {
						continue
					}
				}
				s.write(r[:4], int64(10+s.n), int32(0), [68]byte{})
				hasPing = hasPing || int32At(r, 0) == xidPing
				if isRead && hasWatches && hasPing {
					return
				}
			}
		})
		must.Get(c.watchExists(t.Context(), "/"))(t)
		for len(asked) < cap(asked) {
			time.Sleep(time.Second)
			must.Get(c.exists(withinMinutes(t), "/"))(t)
		}
		assert.Equal(t, []int64{10, 10, 10, 13}, []int64{<-asked, <-asked, <-asked, <-asked})
	})
}

// TestPingBetweenRequestsForWatches answers a ping right after the first of two requests that set
// watches again, and then loses the connection.
func TestPingBetweenRequestsForWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := make(chan int64, 1)
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			switch s.n {
			case 0:
				s.respond(0)
				s.respond(0)
				time.Sleep(time.Second)
			case 1:
				first, ping := s.read(), s.read()
				var both []byte
				for _, r := range [][]byte{first, ping} {
					header := binary.BigEndian.AppendUint64(r[:4], 99)
					both = proto.AppendBuf(both, append(header, 0, 0, 0, 0))
				}
				_, _ = s.Write(both)
			case 2:
				asked <- int64(binary.BigEndian.Uint64(s.read()[8:]))
			}
		})
		for _, name := range []string{"a", "b"} {
			must.Get(c.watchExists(t.Context(), "/"+strings.Repeat(name, 100<<10)))(t)
		}
		assert.EqualValues(t, 7, <-asked)
	})
}

func TestWaitForConnectResponse(t *testing.T) {
	for name, tt := range map[string]struct{ first, others, want time.Duration }{
		"one frozen server": {10 * time.Minute, 0, scriptedTimeout / 3},
		"only slow servers": {5 * time.Second, 5 * time.Second, scriptedTimeout/3 + 5*time.Second},
	} {
		inVirtualTime(t, name, func(t *testing.T) {
			start := time.Now()
			c, _ := connectScripted(t, Options{}, func(s *scripted) {
				time.Sleep([]time.Duration{tt.first, tt.others}[min(s.n, 1)])
				s.serve(1)
			})
			must.Get(c.session(withinMinutes(t)))(t)
			assert.InDelta(t, tt.want, time.Since(start), float64(100*time.Millisecond))
		})
	}
}

func TestResetWhileCredentialsAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		c, _ := connectScripted(t, Options{Scheme: "digest", Auth: []byte("a:b")}, func(s *scripted) {
			switch {
			case s.n == 0:
				s.grant(1)
				s.respond(0)
				time.Sleep(time.Millisecond)
			case s.n <= 20:
				s.grant(1)
			default:
				s.serve(1)
			}
		})
		must.Get(c.exists(withinMinutes(t), "/"))(t)
		assert.Greater(t, time.Since(start), time.Second, "the pauses between the connections")
	})
}

func TestUsedConnectionsCostNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, count := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			s.respond(0)
		})
		for start := time.Now(); count.Load() < 20; {
			must.Get(c.exists(withinMinutes(t), "/"))(t)
			require.Zero(t, time.Since(start))
		}
	})
}

func TestRejectedCredentials(t *testing.T) {
	for name, accepted := range map[string]int{"at first": 0, "after a reconnect": 1} {
		inVirtualTime(t, name, func(t *testing.T) {
			c, _ := connectScripted(t, Options{Scheme: "token", Auth: []byte("secret")}, func(s *scripted) {
				s.grant(1)
				if s.n < accepted {
					s.respond(0)
					time.Sleep(time.Millisecond)
				} else {
					s.respond(codeAuthFailed)
				}
			})
			for range 2 {
				_, err := NewMutex(c, "/m", LockOptions{}).Lock(withinMinutes(t))
				require.ErrorIs(t, err, zk.ErrAuthFailed)
				assert.ErrorIs(t, err, ErrClosed)
				assert.ErrorContains(t, err, `"token"`)
				assert.NotContains(t, err.Error(), "secret")
			}
		})
	}
}

func TestOtherRejectedCredentialsKeepTheClient(t *testing.T) {
	for _, other := range []string{"unknown secret", "token wrong", "token old-secret"} {
		inVirtualTime(t, other, func(t *testing.T) {
			c, _ := connectScripted(t, Options{Scheme: "token", Auth: []byte("secret")}, func(s *scripted) {
				s.grant(1)
				if s.n == 0 {
					s.respond(0)
					s.respond(codeAuthFailed)
					return
				}
				for s.respond(0) {
				}
			})
			<-c.authenticated
			scheme, auth, _ := strings.Cut(other, " ")
			require.ErrorIs(t, c.Conn().AddAuth(scheme, []byte(auth)), zk.ErrAuthFailed)
			must.Get(c.exists(withinMinutes(t), "/"))(t)
		})
	}
}

func TestServerWithOlderData(t *testing.T) {
	for name, isWiped := range map[string]bool{"wiped": true, "lagging": false} {
		inVirtualTime(t, name, func(t *testing.T) {
			start := time.Now()
			c, _ := connectScripted(t, Options{}, func(s *scripted) {
				hasCaughtUp := !isWiped && time.Since(start) > time.Minute
				switch {
				case s.n == 0:
					s.grant(1)
					s.respond(0)
				case s.zxid > 0 && !hasCaughtUp:
				case !isWiped:
					s.serve(1)
				case s.session == 1:
					s.grant(0)
				default:
					s.serve(2)
				}
			})
			must.Get(c.exists(withinMinutes(t), "/"))(t)
			must.Get(c.exists(withinMinutes(t), "/"))(t)
			if isWiped {
				assert.EqualValues(t, 2, c.Conn().SessionID())
				assert.Greater(t, time.Since(start), scriptedTimeout*3/2, "the session may still exist")
				assert.Less(t, time.Since(start), 2*scriptedTimeout)
			} else {
				assert.Greater(t, time.Since(start), time.Minute, "read from a server with older data")
			}
		})
	}
}
