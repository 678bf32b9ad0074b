package connect

import (
	"testing"

	"zebu/test/harness/zoocfg"
)

func TestLeftoverFileIsReported(t *testing.T) {
	own, other := zoocfg.Write(t, t.TempDir(), ""), zoocfg.Write(t, t.TempDir(), "")
	for _, c := range []struct {
		args  []string
		warns bool
	}{
		{[]string{"server", other}, true},
		{[]string{"server", other, "server", own}, false},
		{[]string{"server", "zoo.cfg"}, false},
		{nil, false},
	} {
		if err := checkLeftover(own, c.args); (err != nil) != c.warns {
			t.Errorf("%q: got %v, want a warning: %t", c.args, err, c.warns)
		}
	}
}
