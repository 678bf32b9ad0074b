package conns

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/watch"
	"zebu/znode"
)

// watcher returns a new connection with recursive watches.
func (f *fixture) watcher(dirs ...string) *Conn {
	c := f.connect(proto.SessionID(len(f.slots) + 1))
	for _, dir := range dirs {
		f.reader.Watches.Add(dir, c.ID, watch.Recursive)
	}
	return c
}

// notify triggers the watches of path, and returns the frame of the event.
func (f *fixture) notify(path string, acl ...proto.ACL) []byte {
	f.Notify(&znode.Change{Type: proto.EventNodeDeleted, Path: path, ACL: acl})
	return requests.AppendEvent(nil, proto.EventNodeDeleted, path, f.state.Applied)
}

func framesOf(o Output, buf []byte) []byte {
	frames := bytes.Clone(buf[o.Start:o.End])
	for _, run := range o.Events {
		frames = append(frames, run.Frames...)
	}
	return frames
}

// Two groups get their events in turns, between replies to a third client. One member of a group
// has no lease.
func TestBurstIsEncodedOnce(t *testing.T) {
	const group, events = 10, 2000
	f, silent := newHolder(t, Options{})
	f.reader.Watches.Add("/0", silent.ID, watch.Recursive)
	writer := f.watcher()
	for i := range 2 * group {
		f.watcher(fmt.Sprint("/", i%2))
	}
	size := 0
	for i := range events {
		size += len(f.notify(fmt.Sprintf("/%d/%d", i%2, i)))
		f.emitBytes(Output{Conn: writer, Reply: true}, 20)
	}
	assert.Len(t, f.out, events+2*group, "outputs")
	assert.Len(t, silent.heldOutput.outs, 1, "held outputs")
	runs, encoded := map[*EventRun]bool{}, 0
	for _, o := range f.out {
		for _, run := range o.Events {
			if !runs[run] {
				runs[run], encoded = true, encoded+len(run.Frames)
			}
			assert.LessOrEqual(t, len(run.Frames), maxRunBytes)
		}
	}
	assert.Equal(t, size, encoded, "bytes of events")
	assert.LessOrEqual(t, len(runs), size/maxRunBytes+2, "runs")
}

// Each connection gets exactly its events and replies, in order, however their recipients overlap.
// The outputs are read only at the end, so a run that changes after LendBuffer fails too.
func TestSharedEventsKeepOrderAndPermissions(t *testing.T) {
	alice := proto.ID{Scheme: "digest", ID: "alice:hash"}
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := newFixture(t, Options{})
		f.KeepClients()
		f.StartLeases(true)
		f.Advance(1000)
		var all []*Conn
		dirs := map[*Conn][2]string{}
		for range 5 {
			two := [2]string{fmt.Sprint("/", random.IntN(3)), fmt.Sprint("/", random.IntN(3))}
			c := f.watcher(two[:]...)
			if random.IntN(2) == 0 {
				c.IDs = []proto.ID{alice}
			}
			all, dirs[c] = append(all, c), two
		}
		want, got := map[*Conn]string{}, map[*Conn]string{}
		var reads []func()
		take := func() {
			for _, o := range f.out {
				buf := f.buf
				reads = append(reads, func() { got[o.Conn] += string(framesOf(o, buf)) })
			}
			f.LendBuffer(nil)
		}
		for i := range 500 {
			switch c := all[random.IntN(len(all))]; random.IntN(30) {
			case 0:
				take()
			case 1:
				c.lease.start = 0
			case 2, 3, 4:
				f.BeginLease(c)
				f.releaseHeld()
			case 5, 6:
				f.emitBytes(Output{Conn: c, Reply: true}, 3)
				want[c] += "\x00\x00\x00"
			default:
				var acl []proto.ACL
				if random.IntN(5) == 0 {
					acl = []proto.ACL{{Perms: proto.PermRead, ID: alice}}
				}
				dir := fmt.Sprint("/", random.IntN(3))
				frame := f.notify(fmt.Sprint(dir, "/", i), acl...)
				for c, two := range dirs {
					if (two[0] == dir || two[1] == dir) && (acl == nil || c.IDs != nil) {
						want[c] += string(frame)
					}
				}
			}
		}
		f.StartLeases(false)
		f.releaseHeld()
		take()
		for _, read := range reads {
			read()
		}
		for i, c := range all {
			require.True(t, want[c] == got[c], "seed %d: connection %d gets other bytes", seed, i)
		}
	}
}

// Two connections share most of their held events. Each way to end a hold returns its memory.
func TestHeldEventsCountOnce(t *testing.T) {
	f := newFixture(t, Options{})
	f.KeepClients()
	a, b, c := f.watcher("/shared", "/own"), f.watcher("/shared"), f.watcher("/third")
	f.Advance(1000)
	f.HoldAll(false)
	const size = 100_000
	for _, dir := range []string{"/shared", "/shared", "/own", "/third"} {
		f.notify(dir + "/" + strings.Repeat("n", size))
		f.Advance(f.now + 100)
	}
	assert.InEpsilon(t, 4*size, f.HeldEventBytes(), 0.1, "the total")
	assert.InEpsilon(t, 2*size, a.HeldShare(), 0.1)
	assert.InEpsilon(t, size, b.HeldShare(), 0.1)
	assert.EqualValues(t, 400, a.HeldFor(f.now))
	f.DropHeldEvents(a)
	assert.InEpsilon(t, 2*size, b.HeldShare(), 0.1, "as the only holder")
	f.Disconnect(a)
	f.Disconnect(c)
	assert.Equal(t, b.HeldShare(), f.HeldEventBytes())
	f.ReleaseAll()
	assert.Zero(t, f.HeldEventBytes())
	assert.Zero(t, b.HeldFor(f.now))
}
