//go:build unix

package clients

import (
	"bytes"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// bufferedPipe is a pipe with a receive buffer in the kernel, which only readAhead reads. Nobody
// waits for that socket, so virtual time still passes.
type bufferedPipe struct {
	net.Conn
	buffer *os.File
}

func (p bufferedPipe) SyscallConn() (syscall.RawConn, error) { return p.buffer.SyscallConn() }

// throttledOwner returns a client that owns /lock, and whose requests take 30 s with tenASecond.
// send adds to its input, and returns how much has fitted.
func (r *rig) throttledOwner() (c *rigClient, send func([]byte) int) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	require.NoError(r.t, err)
	buffer := os.NewFile(uintptr(fds[0]), "buffer")
	r.t.Cleanup(func() { _, _ = buffer.Close(), syscall.Close(fds[1]) })
	for _, fd := range fds {
		require.NoError(r.t, syscall.SetNonblock(fd, true))
	}
	clientEnd, serverEnd := net.Pipe()
	remote := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}
	r.startConn(r.plain, bufferedPipe{addressedPipe{serverEnd, remote}, buffer})
	c = r.clientOn(clientEnd, remote.String()).open(rigTimeout)
	c.send(zktest.Request(1, proto.OpCreate, zktest.Create("/lock", proto.Ephemeral)))
	c.want("the lock", "1 OK")
	c.owe(500)
	send = func(b []byte) int {
		n, _ := syscall.Write(fds[1], b)
		return max(n, 0)
	}
	send(bytes.Repeat(zktest.Encode([][]byte{getFrame(2, "/")}), 299))
	c.send(getFrame(2, "/"))
	return c, send
}

func (c *rigClient) countReplies() map[proto.ErrCode]int {
	counts := map[proto.ErrCode]int{}
	for _, frame := range c.take() {
		var hdr proto.ReplyHeader
		d := proto.NewDecoder(frame)
		hdr.Decode(&d)
		counts[hdr.Err]++
	}
	return counts
}

func TestThrottledClientThatFreezesLosesItsSession(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		c, _ := r.throttledOwner()
		r.pass(rigTimeout*2/3 + rigTimeout*9/20 + 200)
		r.equal("replies", len(c.take()), 300)
		r.pass(rigTimeout - 400)
		r.equal("lock within a timeout of the last reply", r.has("/lock"), true)
		r.pass(600)
		r.equal("lock afterwards", r.has("/lock"), false)
	})
}

func TestThrottledClientThatPingsIsOnlySlowed(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		c, send := r.throttledOwner()
		for range 12 {
			send(zktest.Encode([][]byte{pingFrame()}))
			r.pass(rigTimeout / 3)
		}
		r.equal("replies", c.countReplies(), map[proto.ErrCode]int{proto.OK: 312})
		r.equal("lock", r.has("/lock"), true)
		r.equal("bytes in backlogs", r.backlogBytes.Load(), 0)
	})
}

func TestThrottledClientThatPingsOnlyInSilenceIsOnlySlowed(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		c, send := r.throttledOwner()
		answered, silence, awaitsPing := 0, proto.Millis(0), false
		for answered < 300 {
			r.pass(rigTick)
			silence += rigTick
			for _, frame := range c.take() {
				var hdr proto.ReplyHeader
				hdr.Decode(new(proto.NewDecoder(frame)))
				require.Equal(r.t, proto.OK, hdr.Err)
				silence, awaitsPing = 0, awaitsPing && hdr.Xid != proto.XidPing
				if hdr.Xid > 0 {
					answered++
				}
			}
			if silence >= rigTimeout/3 {
				require.False(r.t, awaitsPing, "the last ping has no reply")
				send(zktest.Encode([][]byte{pingFrame()}))
				silence, awaitsPing = 0, true
			}
		}
	})
}

func TestBacklogIsLimitedAndReturned(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		r.backlogBytes.Add(maxBacklogs)
		defer r.backlogBytes.Add(-maxBacklogs)
		c, send := r.throttledOwner()
		rest := bytes.Repeat(zktest.Encode([][]byte{setFrame(3, "/", 10_000)}), 300)
		for range 40 {
			rest = rest[send(rest):]
			r.pass(100)
		}
		require.Less(r.t, r.backlogBytes.Load(), int64(maxBacklogs+minThrottledBacklog+1))
		r.equal("closed", c.isClosed(), false)
		c.hangUp()
		r.pass(1000)
		r.equal("bytes in backlogs", r.backlogBytes.Load(), maxBacklogs)
	})
}

// With TLS, the backlog holds records, and lies below the decryption.
func TestBacklogFillsAndDrainsEachTime(t *testing.T) {
	sizes.Run(t, 2, func(t *testing.T, g *sizes.Source) {
		o := newSocketOutbox(t)
		c := &conn{set: new(Set)}
		c.env, c.raw, c.nc = o.env, o.raw, o.raw
		if g.Seed == 1 {
			c.below = &belowTLS{Conn: c.raw, backlog: &c.backlog}
			c.nc = c.below
		}
		require.NoError(t, c.raw.SetReadDeadline(time.Now().Add(wait.Limit)))
		c.env.Memory = 256 << 20
		limits := []struct{ others, own int }{{0, 8 << 20}, {12 << 20, 2 << 20}, {16 << 20, minBacklog}}
		for _, limit := range limits {
			c.set.backlogBytes.Store(int64(limit.others))
			want := g.Bytes(limit.own + 2*busyReadBuffer)
			go o.client.Write(want)
			wait.Until(t, "a full backlog", func() bool {
				c.readAhead(minBacklog)
				return c.backlog.isFull
			})
			require.Equal(t, limit.own, c.backlog.counted)
			for len(want) > 0 {
				got := make([]byte, 1+g.Near(0, busyReadBuffer))
				n := must.Get(c.readInput(got))(t)
				require.True(t, bytes.HasPrefix(want, got[:n]), "the input differs")
				want = want[n:]
				c.countBacklog()
			}
			require.EqualValues(t, limit.others, c.set.backlogBytes.Load())
		}
	})
}

// Each read of the backlog ends with a flush. Small reads would cost a system call per few replies.
func TestBacklogIsDrainedInLargeReads(t *testing.T) {
	c := &conn{established: true}
	c.backlog.add(make([]byte, 2*busyReadBuffer))
	require.Equal(t, busyReadBuffer, must.Get(c.receive())(t))
	c.in = c.in[:3] // the beginning of a request
	c.shrink()
	require.Equal(t, busyReadBuffer-3, must.Get(c.receive())(t))
}
