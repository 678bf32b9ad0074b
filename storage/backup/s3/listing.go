package s3

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var pieceKey = regexp.MustCompile(`^((?:.*/)?[A-Z2-7]{26,}/(\d{6,18})-\d{8}T\d{6}Z)/` +
	`(znodes|etcd|log|complete)\.(\d{12,18})-(\d{12,18})\.(\d{1,18})$`)

// listing has the objects of one backup.
type listing struct {
	dir     string
	number  int
	files   map[string][]piece // in the order of their ends
	objects map[piece]object
	adopted bool // set by keepIntact
}

func (l *listing) isComplete() bool { return len(l.files[completeFile]) > 0 }

// list returns the backups below a prefix in the order of their numbers. It ignores other objects,
// and the keys up to after.
func (s *Store) list(ctx context.Context, prefix, after string) ([]*listing, error) {
	byDir := map[string]*listing{}
	err := s.bucket.list(ctx, strings.TrimPrefix(prefix+"/", "/"), after, func(key string, o object) {
		match := pieceKey.FindStringSubmatch(key)
		if match == nil {
			return
		}
		number := func(i int) int64 {
			n, _ := strconv.ParseInt(match[i], 10, 64) // it has at most 18 digits
			return n
		}
		p := piece{match[1], match[3], number(4), number(5), number(6)}
		if p.end < p.start || p.end-p.start > pieceSize {
			return
		}
		if byDir[p.dir] == nil {
			byDir[p.dir] = &listing{
				dir:     p.dir,
				number:  int(number(2)),
				files:   map[string][]piece{},
				objects: map[piece]object{},
			}
		}
		byDir[p.dir].files[p.file] = append(byDir[p.dir].files[p.file], p)
		byDir[p.dir].objects[p] = o
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", s.url(prefix), err)
	}
	for _, l := range byDir {
		for _, pieces := range l.files {
			slices.SortFunc(pieces, func(a, b piece) int {
				return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.time, b.time),
					cmp.Compare(a.start, b.start))
			})
		}
	}
	return slices.SortedFunc(maps.Values(byDir), func(a, b *listing) int {
		return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.dir, b.dir))
	}), nil
}

// lastWithoutGap returns the last piece before which no byte is missing, or the zero value.
func lastWithoutGap(pieces []piece) (last piece) {
	for _, p := range pieces {
		if p.start <= last.end {
			last = p
		}
	}
	return last
}
