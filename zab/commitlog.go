package zab

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"zebu/proto"
)

// DefaultCommitLogSize is the default size of a [CommitLog] in transactions, and the smallest one
// (zookeeper.commitLogCount).
const DefaultCommitLogSize = 500

// CommitLog contains the last committed transactions of a server. Learners that lack only a few are
// synchronised from it. It outlives the server's roles: the server fills it from its log at the
// start, and later only the roles change it.
type CommitLog struct {
	size  int
	txns  []Txn // at most 2*size, of which the last size are in use
	limit int   // in bytes; 0 means none
	bytes int
	base  proto.TxnHeader // see [CommitLog.SetBase]
}

// A [CommitLog] holds bytesPerTxn for each transaction of its size, up to maxCommitLogBytes.
const (
	bytesPerTxn       = 16 << 10
	maxCommitLogBytes = 128 << 20
)

// NewCommitLog returns an empty log for size transactions, or for the default size if that is
// larger. It keeps fewer if they are large, but always the last one.
func NewCommitLog(size int) *CommitLog {
	size = max(size, DefaultCommitLogSize)
	return &CommitLog{size: size, limit: min(size, maxCommitLogBytes/bytesPerTxn) * bytesPerTxn}
}

// txnOverhead is about how many bytes a transaction needs besides its data.
const txnOverhead = 32

// newCache returns a log that is limited in bytes instead of transactions. It starts as a copy of
// another log, up to a zxid.
func newCache(limit int, from *CommitLog, through proto.Zxid) *CommitLog {
	c := &CommitLog{size: math.MaxInt32, limit: limit, base: from.base}
	for _, t := range from.all() {
		if t.Zxid <= through {
			c.add(t)
		}
	}
	return c
}

// Append adds the next transaction. A gap is an error (ZOOKEEPER-4925).
func (c *CommitLog) Append(t Txn) error {
	if last := c.Max(); len(c.txns) > 0 && !follows(last, t.Zxid) {
		return fmt.Errorf("zab: committed %v after %v", t.Zxid, last)
	}
	if len(c.txns) == 2*c.size {
		c.bytes -= bytesOf(c.txns[:c.size])
		n := copy(c.txns, c.txns[c.size:])
		clear(c.txns[n:])
		c.txns = c.txns[:n]
	}
	c.add(t)
	return nil
}

func (c *CommitLog) add(t Txn) {
	c.txns = append(c.txns, t)
	c.bytes += bytesOf(c.txns[len(c.txns)-1:])
	for c.limit > 0 && c.bytes > c.limit && len(c.txns) > 1 {
		c.bytes -= bytesOf(c.txns[:1])
		c.txns[0] = Txn{}
		c.txns = c.txns[1:]
	}
}

func bytesOf(txns []Txn) (n int) {
	for i := range txns {
		n += len(txns[i].Data) + txnOverhead
	}
	return n
}

// all returns the transactions in use, oldest first.
func (c *CommitLog) all() []Txn { return c.txns[max(0, len(c.txns)-c.size):] }

// after returns the transactions after z.
func (c *CommitLog) after(z proto.Zxid) []Txn {
	txns := c.all()
	at, found := slices.BinarySearchFunc(txns, z, byZxid)
	if found {
		at++
	}
	return txns[at:]
}

func byZxid(t Txn, z proto.Zxid) int { return cmp.Compare(t.Zxid, z) }

// Len returns the number of transactions.
func (c *CommitLog) Len() int { return len(c.all()) }

// Min returns the oldest zxid, or 0 if the log is empty.
func (c *CommitLog) Min() proto.Zxid {
	if txns := c.all(); len(txns) > 0 {
		return txns[0].Zxid
	}
	return 0
}

// Max returns the newest zxid, or 0 if the log is empty.
func (c *CommitLog) Max() proto.Zxid {
	if len(c.txns) == 0 {
		return 0
	}
	return c.txns[len(c.txns)-1].Zxid
}

// truncate removes the transactions after z.
func (c *CommitLog) truncate(z proto.Zxid) {
	n, found := slices.BinarySearchFunc(c.txns, z, byZxid)
	if found {
		n++
	}
	c.bytes -= bytesOf(c.txns[n:])
	clear(c.txns[n:])
	c.txns = c.txns[:n]
}

// reset removes all transactions.
func (c *CommitLog) reset() {
	clear(c.txns)
	c.txns, c.bytes, c.base = c.txns[:0], 0, proto.TxnHeader{}
}
