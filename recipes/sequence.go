package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/go-zookeeper/zk"
)

// Sequence returns increasing numbers by creating sequential nodes. Each number costs one round
// trip, and there are 2^31-1 numbers. After them, Next returns an error.
//
// No number is returned twice. A number that is requested after another was received is greater.
// Both hold unless the directory is deleted. Numbers are skipped when connections are lost. The
// nodes are deleted at once. Nodes that a lost connection leaves behind are deleted when the
// session ends.
type Sequence struct {
	c   *Client
	dir string
}

// NewSequence returns the sequence whose nodes are in the directory dir. Nothing else may use that
// directory.
func NewSequence(c *Client, dir string) *Sequence { return &Sequence{c, path.Clean(dir)} }

// Next returns the next number. The first is 0.
func (s *Sequence) Next(ctx context.Context) (int64, error) {
	prefix := path.Join(s.dir, "id-")
	discard := func(created string, err error) {
		if err == nil {
			s.c.removeAsync(created)
		}
	}
	for {
		created, err := s.c.createWithCleanup(ctx, prefix, nil, zk.FlagEphemeralSequential, discard)
		discard(created, err)
		n, err := parseCreated(prefix, created, s.c.explainRefusal(ctx, s.dir, err))
		switch {
		case err == nil:
			return int64(n), nil
		case errors.Is(err, zk.ErrNoNode):
			err = s.c.ensure(ctx, s.dir)
		case transient(err):
			err = nil
		}
		if err != nil {
			return 0, fmt.Errorf("sequence %s: %w", s.dir, err)
		}
	}
}
