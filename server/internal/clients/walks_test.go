package clients

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/test/harness/zktest"
)

func TestOnlyLargeSubtreesNeedATurn(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Tree.Keeper = true }, func(r *rig) {
		creates := [][]byte{createFrame(0, "/large"), createFrame(0, "/large/small")}
		for i := range largeSubtree - 1 {
			creates = append(creates, createFrame(0, fmt.Sprint("/large/small/", i)))
		}
		r.connect().send(multiFrame(1, proto.OpMulti, creates...))
		var others []*admission.Reading
		for range 2 { // they take all turns
			reading := r.turns.NewReading(new(admission.Client))
			require.NoError(t, reading.Continue(t.Context()))
			others = append(others, &reading)
		}
		count := func(path string) *rigClient {
			c := r.connect()
			request := zktest.Request(2, proto.OpGetAllChildrenNumber, &proto.PathRequest{Path: path})
			c.send(getFrame(1, "/"), request)
			return c
		}
		count("/large/small").want("a small subtree", "1 OK", "2 OK")
		c := count("/large")
		c.want("a large subtree")
		for _, k := range zktest.Kinds("/large") {
			if k.Op == proto.OpListRecursive || k.Op == proto.OpListWithData {
				lister := r.connect()
				lister.send(getFrame(1, proto.KeeperFlagsPath), k.Frame())
				lister.want(k.Op.String())
			}
		}
		for _, reading := range others {
			reading.Pause()
		}
		r.settle()
		c.want("in its turn", "1 OK", "2 OK")
	})
}
