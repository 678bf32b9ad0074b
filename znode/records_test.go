package znode

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestRecordTable makes the table grow, and removes records from all places of their chains.
func TestRecordTable(t *testing.T) {
	table := newRecordTable()
	var all []*record
	for i := range 3000 {
		r := &record{key: fmt.Append(nil, "/", i)}
		r.hash = table.hash(r.path())
		table.add(r)
		all = append(all, r)
	}
	for i := 0; i < len(all); i += 3 {
		table.remove(all[i])
	}
	for i, want := range all {
		path := want.path()
		if i%3 == 0 {
			want = nil
		}
		if got := table.get(path); got != want {
			t.Fatalf("%s: %p, want %p", path, got, want)
		}
	}
	assert.Equal(t, 2000, table.count, "records")
}
