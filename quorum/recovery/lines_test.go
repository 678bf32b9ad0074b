package recovery

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
)

func digits(text string) (ids quorum.Set) {
	for _, digit := range text {
		if digit >= '1' && digit <= '9' {
			ids.Add(proto.ServerID(digit - '0'))
		}
	}
	return ids
}

// censusOf returns a census and the lines. The last voters are a guess if they end with "?".
func censusOf(voters, last, intact, empty string) (Census, *quorum.Config) {
	lines := &quorum.Config{}
	for _, id := range digits(voters).IDs() {
		lines.Members = append(lines.Members, quorum.Member{ID: id})
	}
	c := Census{Last: digits(last), IsGuess: strings.HasSuffix(last, "?")}
	for _, id := range digits(intact).IDs() {
		c.Add(id, true, 7)
	}
	for _, id := range digits(empty).IDs() {
		c.Add(id, false, 0)
	}
	return c, lines
}

func TestAdviceAboutServerLines(t *testing.T) {
	const (
		mayBeOn  = "^the only copy of the latest writes may be on "
		onlyCopy = mayBeOn + "[^;]*$"
		oldLines = "old server lines"
		remove3  = `if you cannot start server 3, remove server\.3 from.*were 1,2,3, without groups or weights, that`
	)
	for _, c := range []struct {
		name, lines, last, intact, empty string
		heavy                            proto.ServerID
		want                             string
	}{
		{"a quorum is intact", "1234", "123", "123", "4", 0, "^$"},
		{"unknown last voters", "1234", "", "12", "4", 0, "^$"},
		{"all are there, and most are wiped", "123", "123?", "1", "23", 0, "^$"},
		{"one is wiped, and one is down", "123", "123?", "1", "2", 0, onlyCopy},
		{"half is down", "1234", "1234?", "12", "", 0, "^$"},
		{"half has seen every commit", "1235", "1234", "12", "5", 0, "^$"},
		{"a replacement", "1234", "123", "12", "4", 0, "^" + remove3},
		{"an added server is lost", "123456", "123", "123", "45", 0, `remove server\.6 from.*same lines, with the voters 1,2,3,4,5,`},
		{"no more lines than needed", "123456", "12345", "123", "6", 0, `remove server\.4 from`},
		{"a removal is not enough", "12345", "123", "12", "45", 0, oldLines + ".*, and no empty"},
		{"doubled with holders", "123456", "456", "456", "123", 0, "^stop .*were 4,5,6, without"},
		{"more than doubled", "1234567", "123", "123", "4567", 0, "^stop .*" + oldLines},
		{"a removed server is needed", "124", "123", "23", "14", 0, "^stop .*" + oldLines},
		{"the removal would drop a copy", "1456", "123", "12", "4", 0, oldLines},
		{"a swap beside a wipe", "124", "123", "2", "14", 0, mayBeOn + `server 3\.[^;]*$`},
		{"the same with a reused id", "124", "1234?", "2", "14", 0, mayBeOn + `server 3\.[^;]*$`},
		{"the missing ones are a quorum", "12345", "123", "12", "", 0, onlyCopy},
		{"they are one with a wiped voter", "12345", "123", "12", "3", 0, onlyCopy},
		{"voters were demoted", "1236", "12345", "12", "6", 0, onlyCopy},
		{"they may have been", "1236", "12345?", "12", "6", 0, mayBeOn + ".*; " + remove3},
		{"a holder may have left long ago", "1235", "1234?", "12", "5", 0, "^" + remove3},
		{"its id is in use again", "1234", "1234?", "12", "4", 0, "^" + remove3},
		{"the lost voter is light", "12345", "123", "1", "2345", 1, oldLines + ".*same groups"},
		{"the lost voter is heavy", "1234", "123", "12", "4", 3, onlyCopy},
		{"the removed voter has any weight", "12456", "123", "12", "456", 4, onlyCopy},
		{"its weight does not matter if it runs", "12456", "123", "123", "456", 4, "^stop .*" + oldLines},
	} {
		census, lines := censusOf(c.lines, c.last, c.intact, c.empty)
		if c.heavy != 0 {
			lines.Groups = []quorum.Group{{ID: 1, Servers: digits(c.lines).IDs()}}
			lines.Weights = []quorum.Weight{{ID: c.heavy, Value: 3}}
		}
		assert.Regexp(t, c.want, census.Advice(lines), c.name)
	}
}

func TestNoEditIfACorruptServerIsAhead(t *testing.T) {
	census, lines := censusOf("124", "123", "23", "1")
	census.Add(4, false, 7)
	assert.Contains(t, census.Advice(lines), "old server lines")
	census.Add(4, false, 8)
	assert.Empty(t, census.Advice(lines))
}
