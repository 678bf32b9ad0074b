package nodename

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCompare(t *testing.T) {
	sorted := strings.Fields(`/ /09 /9 /9/state /10 /1000000000 /1700999999999 /1800111111111
/a /a/b /a-2 /a-10 /d%3A%2F%2F1%3D1790012345678 /d%3A%2F%2F2%3D1791112345678
/_c_ff-lock-0000000001 /e70000000002 /_c_00-lock-0000000010 /_c_00-lock-0000000010/a
/bbf0100000001 /aa70100000002`)
	for i, a := range sorted {
		for j, b := range sorted {
			assert.Equal(t, cmp.Compare(i, j), Compare(a, b), "%s and %s", a, b)
		}
	}
}

func TestMatcher(t *testing.T) {
	const name = "/providers/dubbo%3A%2F%2F10.0.0.7%3A20880%2FShop%3Fgroup%3D%E5%BA%97"
	for _, text := range []string{"10.0.0.7:20880", "providers/dubbo://10", "7%3A20", "/Shop?group=店"} {
		assert.True(t, Matcher(text)(name), text)
	}
	assert.False(t, Matcher("20880:10")(name))
	assert.Equal(t, Decode(name)+"%2", Decode(name+"%2"))
	assert.Equal(t, "100%25", Decode("100%25"))
}
