package discovery

import (
	"context"
	"time"

	"zebu/proto"
	"zebu/znode"
)

// Source is the server whose tree has the registrations.
type Source interface {
	// Read calls f with the tree and the paths that have changed since the last call. If all is
	// true, anything may have changed. The server applies no transaction until f returns. Only one
	// goroutine may call Read.
	Read(f func(t *znode.Tree, changed map[string]struct{}, all bool))
	// Changed returns a channel that receives a value when there are changes to read.
	Changed() <-chan struct{}
	// Changes returns a counter that grows when the tree changes. It must not block, because the
	// function that is passed to Read calls it.
	Changes() uint64
	// Applied returns the zxid of the last transaction that has been applied.
	Applied() proto.Zxid
	// Leader returns the address of the leader or "", and the time since the last contact with one.
	Leader() (address string, missing time.Duration)
	// FirstSync returns the value of Changes when the server first synchronised with a leader after
	// its start, or false if it has not.
	FirstSync() (changes uint64, ok bool)
	// ReadIndex returns when everything that was committed before the call has been applied.
	ReadIndex(ctx context.Context) error
}
