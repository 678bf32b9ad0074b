package reads

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/requests"
	"zebu/watch"
	"zebu/znode"
)

func newReader(t *testing.T, paths ...string) *Reader {
	h := parttest.NewHistory(t)
	for _, path := range paths {
		h.Write(parttest.Create(1, path, proto.Persistent))
	}
	return &Reader{State: h.Machine, Watches: watch.New(), Options: znode.Options{Keeper: true}}
}

func TestMissingNodeIsWatchedOnlyByExists(t *testing.T) {
	r, c := newReader(t), &Client{Keeper: new(proto.KeeperFlags)}
	body := proto.PathWatchRequest{Path: "/n", Watch: true}
	for op, path := range map[proto.OpCode]string{proto.OpExists: "/n", proto.OpGetData: ""} {
		_, effect := r.Read(c, &requests.Request{Op: op, Body: body.Append(nil)}, nil)
		assert.Equal(t, Effect{Err: proto.ErrNoNode, Watch: Watch{Path: path}}, effect, op.String())
	}
}

func TestReadingTheFlagsTurnsTheDialectOn(t *testing.T) {
	r, c := newReader(t), &Client{Keeper: new(proto.KeeperFlags)}
	body := proto.PathWatchRequest{Path: proto.KeeperFlagsPath}
	r.Read(c, &requests.Request{Op: proto.OpGetData, Body: body.Append(nil)}, nil)
	want := proto.AllKeeperFlags &^ proto.KeeperWriteFlags &^ proto.FlagCreateTTL
	assert.Equal(t, want, *c.Keeper, "flags")
}

// Each visited child counts towards the limit, even if the reply omits it.
func TestWorkOfKeeperReadsIsLimited(t *testing.T) {
	r := newReader(t, "/n", "/n/c")
	read := (&proto.PathWatchRequest{Path: "/n"}).Append(nil)
	recursive := (&proto.PathVersion{Path: "/n", Version: -1}).Append(nil)
	for _, tt := range []struct {
		op   proto.OpCode
		body []byte
		size int
	}{
		{proto.OpGetChildren, read, 9},
		{proto.OpFilteredList, append(slices.Clip(read), ephemeralChildren), visitCost + 4 + 68},
		{proto.OpListRecursive, recursive, visitCost + 4 + 8},
	} {
		for room, want := range map[int]proto.ErrCode{
			tt.size:     proto.OK,
			tt.size - 1: proto.ErrMarshalling,
			3:           proto.ErrMarshalling,
		} {
			d := proto.NewDecoder(tt.body)
			k := keeperRead{r: r, tree: r.State.Tree, d: &d, end: room}
			assert.Equal(t, want, k.readOne(tt.op).Err, fmt.Sprint(tt.op, " in ", room))
		}
	}
}
