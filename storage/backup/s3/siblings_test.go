package s3

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/storage/backup"
	"zebu/test/harness/must"
)

func TestWithSiblings(t *testing.T) {
	s := newSite(t)
	s.play("a.+b.+c.+d.+e.+f.")
	third := s.keys()[slices.IndexFunc(s.keys(), regexp.MustCompile("/000003-").MatchString)]
	// read returns the numbers of the backups and Unread, while the keys that match fail with err.
	read := func(pattern string, err, earlier error) string {
		store := *s.store
		store.prefix = path.Dir(third)
		clear(s.refused)
		series := must.Get(store.Series(t.Context(), backup.Target{}, func(error) {}))(t)
		for _, key := range s.keys() {
			if regexp.MustCompile(pattern).MatchString(key) {
				s.refused[key] = err
			}
		}
		series.Unread = earlier
		series = series.WithSiblings(t.Context())
		var numbers []int
		for _, b := range series.Dir.Backups {
			numbers = append(numbers, b.Number)
		}
		return fmt.Sprint(numbers, series.Unread)
	}
	denied := unreadable{errInjected}
	assert.Equal(t, "[1 2 3 4 5 6] <nil>", read(".", nil, nil))
	assert.Equal(t, "[1 2 3 4 5 6] injected", read(".", nil, errInjected))
	assert.Regexp(t, `^\[2 3 4 5 6\] .*000001-`, read("/000001-", denied, nil))
	assert.Regexp(t, `^\[1 2 3 6\] .*000004-`, read("/00000[45]-", denied, nil))
	assert.Regexp(t, `^\[1 2 3 5\] .*000004-`, read("/00000[46]-", errInjected, nil))
	assert.Regexp(t, `^\[6\] .*000004-`, read("/00000[45]-", errInjected, nil))
	assert.Regexp(t, `^\[3\] .*000005-`, read(".", errInjected, nil))
}
