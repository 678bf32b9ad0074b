package dump

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
)

func TestSearchFindsTheDataBeforeTheLogs(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(alice, "/a", false)
	d.Txn(alice, 1, proto.OpSetData, &proto.SetDataTxn{Path: "/a", Data: []byte("good")})
	d.Snapshot()
	d.Purge()
	d.Txn(bob, 1, proto.OpSetData, &proto.SetDataTxn{Path: "/a", Data: []byte("bad")})
	var got []string
	s := Search{
		Only:  timetravel.Selection{Path: "/a"},
		Found: func(c *Change) { got = append(got, c.Type+" "+string(c.Data)) },
	}
	must.Get(s.Run(t.Context(), must.Get(timetravel.Open(d.Path, "", "/"))(t)))(t)
	assert.Equal(t, []string{"snapshot good", "setData bad"}, got)
}
