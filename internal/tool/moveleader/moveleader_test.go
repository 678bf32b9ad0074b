package moveleader

import (
	"testing"

	"zebu/internal/sys/userinput"
	"zebu/internal/tool/connect"
)

func TestIDMayBeDecimalOrHexadecimal(t *testing.T) {
	const long = 0x10000000204
	members := []connect.Member{{ID: 16}, {ID: long}}
	for text, want := range map[string]int64{"10": 10, "10000000204": long, "1099511628292": long} {
		if got, err := chooseID(userinput.IDs(text), members); got != want || err != nil {
			t.Errorf("--to %s: got %d and the error %v, want %d", text, got, err, want)
		}
	}
}
