package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"zebu/proto"
	"zebu/quorum"
)

const (
	// Path is the prefix of the AdminServer's routes for backups.
	Path = "/zebu/backup/"
	// ContentType identifies the protocol and its version.
	ContentType = "application/vnd.zebu.backup.v1"
)

// Errors that callers distinguish.
var (
	ErrDenied        = errors.New("access denied")
	ErrBusy          = errors.New("the server is busy")
	ErrNoLog         = errors.New("the server's log does not continue the backup")
	ErrOtherEnsemble = errors.New("the backup belongs to another ensemble")
	ErrTwoHistories  = errors.New("found two histories, as after a rollback or a disk clone")
	ErrLocked        = errors.New("another zebu backup is writing")
	ErrCorrupt       = errors.New("the backup is corrupt")
)

// Source is a server of which backups can be taken.
type Source interface {
	// SendPosition sends the position of the server, even if it does not serve clients.
	SendPosition(ctx context.Context, r *Request, w *Writer) error
	// SendSnapshot sends the state of both APIs at one zxid. A server without a leader does that
	// only if r.After has the zxid at which its log ends.
	SendSnapshot(ctx context.Context, r *Request, w *Writer) error
	// SendLog sends the committed transactions after r.After.
	SendLog(ctx context.Context, r *Request, w *Writer) error
}

// Request is a request to a [Source].
type Request struct {
	After  HistoryPoint
	Follow bool // send transactions until the context ends

	// Authorize returns an error unless the client may take snapshots of both APIs now.
	Authorize func() error
}

// HistoryPoint identifies a point in the history of an ensemble.
type HistoryPoint struct {
	Zxid proto.Zxid `json:"zxid"`
	// Txn is the [TxnHash] of the transaction, or "" if the server's log did not contain it.
	Txn string `json:"txn,omitempty"`
	// Token is valid only on the server that has made it, until that server restarts or replaces
	// its history. That server does not need Txn.
	Token string `json:"token,omitempty"`
}

const txnHeaderSize = 32

// TxnHash returns a hash of a transaction's header, which is the same on all members.
func TxnHash(txn []byte) string {
	sum := sha256.Sum256(txn[:min(len(txn), txnHeaderSize)])
	return hex.EncodeToString(sum[:16])
}

// Match says whether a server's history contains a [HistoryPoint].
type Match string

// The values of Match.
const (
	Unknown   Match = ""
	Same      Match = "same"
	Different Match = "different" // the server has another transaction with that zxid
	Skipped   Match = "skipped"   // its log continues in a later epoch without that zxid
)

// Position describes the state of a server at one moment.
type Position struct {
	HistoryPoint
	Time  time.Time   `json:"time"`  // read from the server's clock
	Epoch proto.Epoch `json:"epoch"` // the highest that the server has accepted
	// Revision is 0 without the etcd API. If the server does not serve clients, it is an upper
	// limit.
	Revision int64 `json:"revision"`

	// Ensemble is the random id of the ensemble or standalone server, or "" if that is unknown.
	Ensemble string `json:"ensemble,omitempty"`

	Server  proto.ServerID `json:"server"`
	Config  string         `json:"config,omitempty"` // a standalone server has none
	Serving bool           `json:"serving"`
	Leader  bool           `json:"leader"`
	Match   Match          `json:"match,omitempty"` // answers the request's history point

	// WholeLog says that the server has no leader, and can send a state with all of its log.
	// MajorityDown says that it knows that no leader can be elected now.
	WholeLog     bool `json:"wholeLog,omitempty"`
	MajorityDown bool `json:"majorityDown,omitempty"`

	ExtendedTypes bool `json:"extendedTypes"`
	Emulate353TTL bool `json:"emulate353TTL"`
}

// members returns the addresses of all members.
func (p *Position) members() (addrs []quorum.PeerAddr) {
	if c, err := quorum.ParseConfig(p.Config); err == nil {
		for i := range c.Members {
			addrs = append(addrs, c.Members[i].Addrs...)
		}
	}
	return addrs
}

// sharesMember reports whether two servers have a member in common, or are both standalone.
func (p *Position) sharesMember(o *Position) bool {
	others := o.members()
	return p.Config == o.Config || slices.ContainsFunc(p.members(), func(a quorum.PeerAddr) bool {
		return slices.Contains(others, a)
	})
}
