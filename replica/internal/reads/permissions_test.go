package reads

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/requests"
	"zebu/watch"
	"zebu/znode"
)

// newGuardedReader returns a reader of /p/guarded, and a client with these permissions on it.
func newGuardedReader(t *testing.T, granted int32) (*Reader, *Client) {
	alice := proto.ID{Scheme: "digest", ID: "alice:hash"}
	h := parttest.NewHistory(t)
	h.Write(parttest.Create(1, "/p", proto.Persistent))
	create := proto.CreateRequest{Path: "/p/guarded", ACL: []proto.ACL{{Perms: granted, ID: alice}}}
	h.Write(znode.Request{Session: 1, Op: proto.OpCreate, Body: create.Append(nil)})
	keeper := proto.AllKeeperFlags
	return &Reader{State: h.Machine, Watches: watch.New(), Options: znode.Options{Keeper: true}},
		&Client{IDs: []proto.ID{alice}, Keeper: &keeper}
}

// A read needs its permission. No combination of the others replaces it.
func TestReadsNeedTheirPermission(t *testing.T) {
	path, parent := proto.AppendStr(nil, "/p/guarded"), proto.AppendStr(nil, "/p")
	with := func(path []byte, rest ...byte) []byte { return slices.Concat(path, rest) }
	for granted := range proto.PermAll + 1 {
		r, c := newGuardedReader(t, granted)
		// read checks the result of a request, for which one of the needed permissions is enough.
		read := func(op proto.OpCode, body []byte, needed int32) []byte {
			want := proto.ErrNoAuth
			if granted&needed != 0 {
				want = proto.OK
			}
			reply, effect := r.Read(c, &requests.Request{Op: op, Body: body}, nil)
			assert.Equal(t, want, effect.Err, "%v %q with permissions %05b", op, body, granted)
			return reply
		}
		read(proto.OpExists, with(path, 0), proto.PermRead)
		read(proto.OpGetData, with(path, 0), proto.PermRead)
		read(proto.OpGetChildren, with(path, 0), proto.PermRead)
		read(proto.OpGetChildren2, with(path, 0), proto.PermRead)
		read(proto.OpGetAllChildrenNumber, path, proto.PermRead)
		read(proto.OpCheck, proto.AppendInt32(with(path), -1), proto.PermRead)
		read(proto.OpFilteredList, with(path, 0, allChildren), proto.PermRead)
		read(proto.OpFilteredList, with(parent, 0, ephemeralChildren), proto.PermRead)
		read(proto.OpListWithData, with(parent, 0, allChildren, 1, 1), proto.PermRead)
		read(proto.OpListRecursive, proto.AppendInt32(with(path), 9), proto.PermRead)

		acl := read(proto.OpGetACL, path, proto.PermRead|proto.PermAdmin)
		assert.Equal(t, granted&proto.PermAdmin != 0, bytes.Contains(acl, []byte("alice:hash")),
			"the password hash, with permissions %05b", granted)

		mayRead := granted&proto.PermRead != 0
		recursive := &requests.Request{Op: proto.OpListRecursive, Body: proto.AppendInt32(with(parent), 9)}
		list, _ := r.Read(c, recursive, nil)
		assert.Equal(t, mayRead, bytes.Contains(list, []byte("guarded")),
			"a recursive list of the parent, with permissions %05b", granted)
	}
}

func TestRestoredWatchesReportOnlyReadableNodesAndDeletions(t *testing.T) {
	guarded, gone := []string{"/p/guarded"}, []string{"/p/gone"}
	for granted := range proto.PermAll + 1 {
		for kind, lists := range map[proto.EventType]proto.SetWatches2{
			proto.EventNodeDataChanged:     {DataWatches: guarded},
			proto.EventNodeCreated:         {ExistWatches: guarded},
			proto.EventNodeChildrenChanged: {ChildWatches: guarded},
			proto.EventNodeDeleted:         {DataWatches: gone},
		} {
			for _, op := range []proto.OpCode{proto.OpSetWatches, proto.OpSetWatches2} {
				r, c := newGuardedReader(t, granted)
				var want []byte
				watches := 0
				switch {
				case kind == proto.EventNodeDeleted:
					want = requests.AppendEvent(nil, kind, gone[0], -1)
				case granted&proto.PermRead != 0:
					want = requests.AppendEvent(nil, kind, guarded[0], -1)
				default:
					watches = 1
				}
				const replySize = 20
				sent, _ := r.Read(c, &requests.Request{Op: op, Body: lists.Append(nil)}, nil)
				assert.Equal(t, string(want), string(sent[:len(sent)-replySize]),
					"%v, event %d with permissions %05b", op, kind, granted)
				assert.Equal(t, watches, r.Watches.Count(c.ID), "watches")
			}
		}
	}
}
