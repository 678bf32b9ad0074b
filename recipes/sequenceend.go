package recipes

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/go-zookeeper/zk"
)

// A server counts the children that a directory has ever had, in 32 bits. That count is the next
// sequence number, and it stops at lastSequence. All later children get lastSequence again. Apache
// ZooKeeper gives negative numbers instead while other creations are in progress.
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
