package s3

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/assert"

	"zebu/storage/backup"
	"zebu/test/harness/must"
)

// third returns the series of a URL that names the third backup.
func (s *site) third() *Series {
	clear(s.refused)
	store, keys, isThird := *s.store, s.keys(), regexp.MustCompile("/000003-").MatchString
	store.prefix = path.Dir(keys[slices.IndexFunc(keys, isThird)])
	return must.Get(store.Series(s.t.Context(), backup.Target{}, func(error) {}))(s.t)
}

// siblings describes the siblings of the third backup, while the keys that match fail with err.
func (s *site) siblings(pattern string, err error) string {
	series := s.third()
	for _, key := range s.keys() {
		if regexp.MustCompile(pattern).MatchString(key) {
			s.refused[key] = err
		}
	}
	series = series.WithSiblings(s.t.Context())
	var numbers []int
	for _, b := range series.Dir.Backups {
		numbers = append(numbers, b.Number)
	}
	return fmt.Sprint(numbers, series.Unread)
}

func TestUnreadableSiblings(t *testing.T) {
	s := newSite(t)
	s.play("a.+b.+c.+d.+e.+f.")
	denied := minio.ErrorResponse{StatusCode: http.StatusForbidden}
	deleted := minio.ErrorResponse{StatusCode: http.StatusNotFound}
	assert.Equal(t, "[1 2 3 4 5 6] <nil>", s.siblings(".", nil))
	assert.Equal(t, "[2 3 4 5 6] <nil>", s.siblings("/000001-", deleted))
	assert.Regexp(t, `^\[1 2 3 4 5\] .*000006-`, s.siblings("/000006-", deleted))
	assert.Regexp(t, `^\[2 3 4 5 6\] .*000001-`, s.siblings("/000001-", denied))
	assert.Regexp(t, `^\[1 2 3 4 5 6\] .*000001-`, s.siblings("/000001-.*/log", denied))
	assert.Regexp(t, `^\[1 2 3 6\] .*000004-`, s.siblings("/00000[45]-", denied))
	assert.Regexp(t, `^\[1 2 3 5\] .*000004-`, s.siblings("/00000[46]-", errInjected))
	assert.Regexp(t, `^\[6\] .*000004-`, s.siblings("/00000[45]-", errInjected))
	assert.Regexp(t, `^\[3\] .*000005-`, s.siblings(".", errInjected))
	assert.Regexp(t, `^\[1 2 3 4 5 6\] .*000001-`, s.siblings("/000001-.*/log", deleted))

	series := s.third()
	s.refuse("/000001-")
	for key := range s.refused {
		s.refused[key] = deleted
		if strings.Contains(key, "/log") {
			s.refused[key] = denied
		}
	}
	assert.ErrorContains(t, series.WithSiblings(t.Context()).Unread, "/log")

	series = s.third()
	series.Unread = errInjected
	assert.Equal(t, errInjected, series.WithSiblings(t.Context()).Unread)
}

func TestIncompleteSiblings(t *testing.T) {
	for _, want := range []string{`<nil>$`, `.*two histories`} {
		s := newSite(t)
		s.play("a.b.")
		first := s.newest().Name()
		s.play("+")
		if want != `<nil>$` { // a rollback
			s.edit(func(b *backup.Backup) {
				b.First.Zxid, b.First.Time = 0, time.Now()
				b.Last = b.First
			})
		}
		s.play("c.+d.")
		s.lose(first + "/complete")
		assert.Regexp(t, `^\[2 3\] `+want, s.siblings(".", nil))
		maps.DeleteFunc(s.objects, func(key string, _ []byte) bool {
			return strings.Contains(key, "/000002-") && !strings.Contains(key, "/znodes")
		})
		assert.Regexp(t, `^\[3\] `+want, s.siblings(".", nil), "the second has no manifest")
	}

	s := newSite(t)
	s.play("a.+b.+c.")
	for _, key := range s.keys() {
		if strings.Contains(key, "/znodes") {
			s.objects[strings.Replace(key, "/000002-2001", "/000002-2000", 1)] = s.objects[key]
		}
	}
	assert.Regexp(t, `^\[1 2 3\] .*two histories`, s.siblings(".", nil), "two have one number")
}
