package server

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/zktest"
)

// watched is a node that a client reads and watches repeatedly.
type watched struct {
	path string
	op   proto.OpCode
	set  bool  // the node has a watch
	seen int32 // version of the node in the reply that set the watch
}

// TestWatchesMissNoChange reads nodes with watches while other clients change them. It needs a real
// server, because there reads run in parallel with the goroutine that applies changes. If a client
// reads a newer version without an event in between, it has missed that event.
func TestWatchesMissNoChange(t *testing.T) {
	const watchers, writers = 6, 2
	enough := 15_000 // events for each watcher
	if level.Short() {
		enough = 5000
	}
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false // allows more changes in the same time
	s, _ := startServer(t, cfg)
	reads := []proto.OpCode{proto.OpGetData, proto.OpExists, proto.OpGetChildren2}
	nodes := make([]watched, 24)
	c := newClient(t, s)
	for i := range nodes {
		nodes[i] = watched{path: fmt.Sprintf("/n%d", i), op: reads[i%len(reads)]}
		c.Must(int32(i+1), proto.OpCreate, zktest.Create(nodes[i].path, proto.Persistent))
	}
	var done atomic.Bool
	var reading, writing sync.WaitGroup
	for n := range writers {
		r := newClient(t, s)
		writing.Go(func() {
			for i := 0; !done.Load(); i++ {
				if err := change(r, nodes, n, i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range watchers {
		r := newClient(t, s)
		reading.Go(func() {
			mine := slices.Clone(nodes)
			for events := 0; events < enough && !t.Failed(); {
				n, err := readAndWatch(r, mine)
				assert.NoError(t, err)
				events += n
			}
		})
	}
	reading.Wait()
	done.Store(true)
	writing.Wait()
}

// change changes all nodes and waits for the replies. To change the children of a node, it creates
// or deletes a child that no other writer uses.
func change(r *zktest.Client, nodes []watched, writer, round int) error {
	var frames [][]byte
	for i, n := range nodes {
		child := fmt.Sprintf("%s/%d", n.path, writer)
		switch {
		case n.op != proto.OpGetChildren2:
			frames = append(frames, zktest.Request(int32(i+1), proto.OpSetData, zktest.Set(n.path, []byte("new"))))
		case round%2 == 0:
			frames = append(frames, zktest.Request(int32(i+1), proto.OpCreate, zktest.Create(child, proto.Persistent)))
		default:
			remove := &proto.PathVersion{Path: child, Version: -1}
			frames = append(frames, zktest.Request(int32(i+1), proto.OpDelete, remove))
		}
	}
	if _, err := r.Conn.Write(zktest.Encode(frames)); err != nil {
		return err
	}
	for i := range nodes {
		hdr, _, ok := r.Next()
		if !ok || hdr.Err != proto.OK || hdr.Xid != int32(i+1) {
			return fmt.Errorf("change of %s: reply to %d, %v, connected %t",
				nodes[i].path, hdr.Xid, hdr.Err, ok)
		}
	}
	return nil
}

// readAndWatch reads all nodes once and sets watches. It returns the number of received events.
func readAndWatch(r *zktest.Client, nodes []watched) (events int, err error) {
	var frames [][]byte
	for i, n := range nodes {
		frames = append(frames, zktest.Request(int32(i+1), n.op, zktest.Read(n.path, true)))
	}
	if _, err := r.Conn.Write(zktest.Encode(frames)); err != nil {
		return events, err
	}
	for i := 0; i < len(nodes); {
		hdr, body, ok := r.Next()
		d := proto.NewDecoder(body)
		if !ok {
			return events, errors.New("the connection ended")
		}
		if hdr.Xid == proto.XidWatcherEvent {
			var ev proto.WatcherEvent
			ev.Decode(&d)
			n := &nodes[slices.IndexFunc(nodes, func(n watched) bool { return n.path == ev.Path })]
			if !n.set {
				return events, fmt.Errorf("%s: an event without a watch", n.path)
			}
			n.set = false
			events++
			continue
		}
		if err := nodes[i].read(&hdr, &d); err != nil {
			return events, err
		}
		i++
	}
	return events, nil
}

// read compares the reply to a read with the version that the client has seen before.
func (n *watched) read(hdr *proto.ReplyHeader, d *proto.Decoder) error {
	var st proto.Stat
	switch n.op {
	case proto.OpGetData:
		d.Buf()
		st.Decode(d)
	case proto.OpExists:
		st.Decode(d)
	default:
		var r proto.GetChildren2Response
		r.Decode(d)
		st = r.Stat
		st.Version = st.Cversion
	}
	switch {
	case hdr.Err != proto.OK || d.Err() != nil:
		return fmt.Errorf("%v of %s: %v, %v", n.op, n.path, hdr.Err, d.Err())
	case n.set && st.Version != n.seen:
		return fmt.Errorf("%v of %s returns version %d; the watch was set at version %d, and no event has come",
			n.op, n.path, st.Version, n.seen)
	}
	n.set, n.seen = true, st.Version
	return nil
}
