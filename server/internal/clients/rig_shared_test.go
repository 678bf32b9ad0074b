package clients

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

const popularSize = 500_000

func providerPath(i int) string { return fmt.Sprintf("/%05d%s", i, strings.Repeat("p", 4995)) }

// makePopular gives the root a large value, and a large list of few children.
func (r *rig) makePopular() *rigClient {
	c := r.connect()
	c.send(setFrame(1, "/", popularSize))
	for i := range popularSize / len(providerPath(0)) {
		c.send(createFrame(1, providerPath(i)))
	}
	c.take()
	return c
}

func largeReads() [][]byte {
	get, list := getFrame(1, "/"), listFrame(2, proto.OpGetChildren, false)
	return [][]byte{
		get,
		list,
		listFrame(3, proto.OpGetChildren2, true),
		multiFrame(4, proto.OpMultiRead, get, getFrame(0, "/none"), list, getFrame(0, "/zookeeper")),
	}
}

// wantCurrent checks that frames are what the replica responds now if it shares nothing.
func (c *rigClient) wantCurrent(requests, frames [][]byte) {
	r := c.r
	r.t.Helper()
	r.replica.ShareReplies(nil)
	defer r.replica.ShareReplies(r.lists)
	require.Len(r.t, frames, len(requests))
	for i, request := range requests {
		req, err := c.conn().decode(request)
		require.NoError(r.t, err)
		want, _ := r.replica.Read(&c.conn().rc, &req, nil)
		copy(want[8:16], frames[i][4:]) // each new session advances the zxid
		require.True(r.t, bytes.Equal(want[4:], frames[i]), "reply to %v", req.Op)
	}
}

// stopReading returns a client that has sent requests, and reads nothing until open is called.
func (r *rig) stopReading(requests ...[]byte) (c *rigClient, open func()) {
	c = r.connect()
	open = c.reads.Close(r.t)
	c.send(pingFrame())
	c.take()
	r.holdsCommit = true
	c.send(requests...)
	r.release()
	return c, open
}

func TestSharedRepliesFollowEachChange(t *testing.T) {
	remove := func(i int) []byte {
		body := &proto.PathVersion{Path: providerPath(i), Version: -1}
		return zktest.Request(1, proto.OpDelete, body)
	}
	acl := &proto.SetACLRequest{Path: "/", ACL: zktest.OnlyFor(proto.PermAll), Version: -1}
	withRig(t, nil, func(r *rig) {
		writer, reader := r.makePopular().login("alice"), r.connect()
		for _, change := range [][]byte{
			createFrame(1, providerPath(1000)),
			remove(0),
			multiFrame(1, proto.OpMulti, remove(1), createFrame(0, providerPath(1001))),
			setFrame(1, "/", popularSize+1),
			zktest.Request(1, proto.OpSetACL, acl),
		} {
			_, open := r.stopReading(largeReads()[1]) // it keeps the old list in memory
			writer.send(change)
			writer.want("the change", "1 OK")
			reader.take()
			reader.send(largeReads()...)
			reader.wantCurrent(largeReads(), reader.take())
			open()
		}
		reader.send(largeReads()[:3]...)
		reader.want("without permission", "1 NOAUTH", "2 NOAUTH", "3 NOAUTH")
	})
}

func TestSharedRepliesKeepTheirPlaceAmongEvents(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		writer, list := r.makePopular(), largeReads()[2]
		c, open := r.stopReading(syncFrame(1), list)
		writer.send(createFrame(1, "/new"))
		c.send(list)
		open()
		r.settle()
		hasNew := func(frame []byte) bool { return bytes.Contains(frame, []byte("new")) }
		r.equal("the first frame with the new child", slices.IndexFunc(c.frames, hasNew), 3)
		c.want("the order", "1 OK", "3 OK", "-1 OK", "3 OK")
	})
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // empties the pool of buffers
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestSlowReadersShareOneCopy(t *testing.T) {
	const readers = 10
	check := func(r *rig, requests ...[]byte) {
		before := liveHeap()
		opens := map[*rigClient]func(){}
		for range readers {
			c, open := r.stopReading(requests...)
			opens[c] = open
			runtime.GC()
		}
		// A blocked connection may hold three buffers, whatever the size of its reply.
		require.Less(r.t, liveHeap()-before, 3*popularSize+readers*3*busyReadBuffer)
		for c, open := range opens {
			open()
			r.settle()
			last := len(requests) - 1
			c.wantCurrent(requests[last:], c.take()[last:])
			r.equal("unsent bytes", c.conn().UnsentBytes(), 0)
		}
	}
	withRig(t, func(c *conf.Config) { c.Limits.MaxClientCnxns = 0 }, func(r *rig) {
		r.makePopular()
		for _, read := range largeReads() {
			check(r, read)
			check(r, syncFrame(1), read) // the loop makes the reply
		}
	})
}

func TestVersionsOfAListShareTheirUnchangedPieces(t *testing.T) {
	const versions = 30
	withRig(t, nil, func(r *rig) {
		writer, tree := r.makePopular(), r.replica.Tree()
		var held []func() [][]byte
		before := liveHeap()
		for i := range versions {
			writer.send(createFrame(1, providerPath(1000+i)))
			held = append(held, r.lists.Share(tree, "/", tree.Lookup("/")))
		}
		require.Less(r.t, liveHeap()-before, versions*popularSize/2)
		runtime.KeepAlive(held)
	})
}

func TestMediumValuesOfALargeReplyAreShared(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		c.send(setFrame(1, "/", 10_000))
		c.take()
		request := multiFrame(1, proto.OpMultiRead, slices.Repeat(largeReads()[:1], 100)...)
		c.send(request)
		c.wantCurrent([][]byte{request}, c.take())
		req, _ := c.conn().decode(request)
		copied, _ := r.replica.Read(&c.conn().rc, &req, nil)
		require.Less(r.t, len(copied), busyReadBuffer)
	})
}

func TestSharedPartsCountTowardsTheLimitOfAMultiRead(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.makePopular()
		c.send(multiFrame(1, proto.OpMultiRead, slices.Repeat(largeReads()[:2], 100)...))
		c.want("100 MB", "1 MARSHALLINGERROR")
	})
}
