package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
)

func TestAdviceAboutServerLines(t *testing.T) {
	set := func(digits string) (ids quorum.Set) {
		for _, digit := range digits {
			ids.Add(proto.ServerID(digit - '0'))
		}
		return ids
	}
	const onlyCopy, oldLines = "^the only copy of the latest writes may be on ", "old server lines"
	for _, c := range []struct {
		name, lines, last, intact, empty string
		heavy                            proto.ServerID
		want                             string
	}{
		{"a quorum is intact", "1234", "123", "123", "4", 0, "^$"},
		{"unknown last voters", "1234", "", "12", "4", 0, "^$"},
		{"all are there, and most are wiped", "123", "123", "1", "23", 0, "^$"},
		{"a replacement", "1234", "123", "12", "4", 0, `start server 3, remove server\.3 from.*data;`},
		{"an added server is lost", "123456", "123", "123", "45", 0, `remove server\.6 from`},
		{"no more lines than needed", "123456", "12345", "123", "6", 0, `remove server\.4 from`},
		{"a removal is not enough", "12345", "123", "12", "45", 0, oldLines + ".*, unless an added"},
		{"more than doubled", "1234567", "123", "123", "4567", 0, "^stop .*" + oldLines + ".*data;"},
		{"a removed server is needed", "124", "123", "23", "14", 0, "^stop .*" + oldLines},
		{"the removal would drop a copy", "1456", "123", "12", "4", 0, oldLines},
		{"a swap beside a wipe", "124", "123", "2", "14", 0, onlyCopy + `server 3\.`},
		{"the missing ones are a quorum", "12345", "123", "12", "", 0, onlyCopy + "server 3 or server 4"},
		{"the lost voter is light", "12345", "123", "1", "2345", 1, oldLines},
		{"the lost voter is heavy", "1234", "123", "12", "4", 3, onlyCopy},
		{"the removed voter has any weight", "12456", "123", "12", "456", 4, onlyCopy},
	} {
		lines := &quorum.Config{}
		for _, id := range set(c.lines).IDs() {
			lines.Members = append(lines.Members, quorum.Member{ID: id})
		}
		if c.heavy != 0 {
			lines.Groups = []quorum.Group{{ID: 1, Servers: set(c.lines).IDs()}}
			lines.Weights = []quorum.Weight{{ID: c.heavy, Value: 3}}
		}
		census := Census{Last: set(c.last), Intact: set(c.intact), Running: set(c.intact + c.empty)}
		assert.Regexp(t, c.want, census.Advice(lines), c.name)
	}
}
