package recipes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/go-zookeeper/zk"
)

// A server counts the children that a directory has ever had, in 32 bits. That count is the next
// sequence number, and it stops at lastSequence. zebu then refuses sequential children. Apache
// ZooKeeper gives them lastSequence again, or negative numbers while other creations are in
// progress.
const lastSequence = math.MaxInt32

var errSequenceEnd = errors.New("the directory has used up its sequence numbers: stop its " +
	"clients and delete it, or use another path " +
	"(docs/reference/recipes.md#sequence-number-exhaustion)")

// isPastEnd reports whether other nodes may have the same sequence number. Such a node was created
// after all those with other numbers.
func isPastEnd(seq int32) bool { return seq == lastSequence || seq < 0 }

// isExhausted reports whether a directory has no sequence numbers left. The cversion that clients
// see counts deletions too.
func isExhausted(dir *zk.Stat) bool {
	created := (uint32(dir.Cversion) + uint32(dir.NumChildren)) / 2
	return created >= lastSequence
}

// explainRefusal takes the error of a sequential create in dir, and replaces it if the cause is the
// end of the numbers. zebu returns the same error for other limits.
func (c *Client) explainRefusal(ctx context.Context, dir string, err error) error {
	if !errors.Is(err, zk.ErrBadArguments) {
		return err
	}
	stat, readErr := c.exists(ctx, dir)
	switch {
	case errors.Is(readErr, zk.ErrNoAuth): // a producer needs no right to read
		return fmt.Errorf("%w, probably because %w", err, errSequenceEnd)
	case stat != nil && isExhausted(stat):
		return errSequenceEnd
	}
	return err
}

// parseCreated returns the sequence number in the result of creating a node at prefix.
func parseCreated(prefix, created string, err error) (int32, error) {
	if errors.Is(err, zk.ErrNodeExists) {
		return 0, errSequenceEnd
	}
	if err != nil {
		return 0, err
	}
	seq, err := strconv.ParseInt(strings.TrimPrefix(created, prefix), 10, 32)
	if errors.Is(err, strconv.ErrRange) || (err == nil && isPastEnd(int32(seq))) {
		return 0, errSequenceEnd
	}
	return int32(seq), err
}
