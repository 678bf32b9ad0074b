// Package status contains the state that a running server reports to operators: the values for the
// four-letter words, the AdminServer commands and the metrics. It also writes the texts of the
// four-letter words. It does not depend on the implementation of a server, which must implement
// [Source].
package status

import (
	"errors"
	"io"
	"net/netip"
	"strings"
	"time"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/text/terminal"
	"zebu/proto"
)

// Source is a running server. All methods can be called at any time from any goroutine. Methods
// that read the tree or the watches may wait while the server applies transactions. Those that take
// or restore a snapshot wait for the disk.
type Source interface {
	memberinfo.Source
	Server() Server
	Conns() []Conn
	// Sessions returns all sessions with their expiry.
	Sessions() []Session
	// Ephemerals returns the paths of the ephemeral nodes of each session.
	Ephemerals() map[proto.SessionID][]string
	// Watches calls yield for each pair of a path and a session that has a data watch on it, in the
	// order of paths.
	Watches(yield func(path string, session proto.SessionID) bool)
	WatchSummary() WatchSummary
	// Digests returns the most recent tree digests, which are recorded at zxids divisible by 128.
	// The oldest comes first.
	Digests() []Digest
	Dirs() Dirs
	LastSnapshot() Snapshot
	// Ensemble returns the state of the ensemble, or nil on a standalone server.
	Ensemble() *Ensemble
	// Etcd returns the state of the etcd API, or nil if the server does not have it.
	Etcd() *Etcd
	// Observers returns the links of the observers that this server serves, sorted by id.
	Observers() []ObserverLink
	ResetServer()
	ResetConns()
	ResetObservers()
	// WriteSnapshot takes a snapshot, writes it to w in the format of snapshot files, and returns
	// its zxid.
	WriteSnapshot(w io.Writer) (proto.Zxid, error)
	// TakeSnapshot writes a snapshot to the data directory. The server uses it at the next start.
	TakeSnapshot() (Snapshot, error)
	// RestoreSnapshot replaces the state with the snapshot in r and returns its zxid.
	RestoreSnapshot(r io.Reader) (proto.Zxid, error)
}

// Mode is a server's role, as srvr reports it.
type Mode string

// Modes.
const (
	Standalone Mode = "standalone"
	Leader     Mode = "leader"
	Follower   Mode = "follower"
	Observer   Mode = "observer"
	ReadOnly   Mode = "read-only"
)

// Server contains the general state of the server.
type Server struct {
	Serving        bool
	Stalled        bool // it makes no progress; the values of its state may be missing
	KeysDiffer     bool // see [Etcd]
	Mode           Mode
	ServerID       proto.ServerID
	StartTime      time.Time
	Zxid           proto.Zxid
	NodeCount      int
	EphemeralCount int
	WatchCount     int
	DataSize       int64 // ZooKeeper's approximate data size, in bytes
	GlobalSessions int
	LocalSessions  int
	Connections    int
	Outstanding    int64 // requests without an answer
	Received       int64 // packets since the last reset
	Sent           int64
	LatencyMin     int64 // milliseconds since the last reset
	LatencyMax     int64
	LatencyAvg     float64
	ResponseLast   int64 // sizes of responses in bytes; -1 before the first one
	ResponseMin    int64
	ResponseMax    int64

	FsyncSlow       int64   // fsyncs that took longer than fsync.warningthresholdms
	AuthFailed      int64   // failed authentications
	NonMTLSRemote   int64   // connections without mutual TLS from other machines
	NonMTLSLocal    int64   // connections without mutual TLS from this machine
	TLSHandshakes   int64   // current TLS handshakes
	DropProbability float64 // probability that the connection throttle rejects a connection

	Problems []string // problems that the operator should know, one sentence each
}

// problems returns all problems in one line.
func (s *Server) problems() string { return terminal.Line(strings.Join(s.Problems, " | ")) }

// Uptime returns the time since the start of the server.
func (s *Server) Uptime() time.Duration { return time.Since(s.StartTime) }

// Conn is a client connection.
type Conn struct {
	Remote       netip.AddrPort
	Secure       bool
	Session      proto.SessionID // 0 before the session exists
	Timeout      int32
	Queued       int64
	Received     int64
	Sent         int64
	InterestOps  int
	LastOp       proto.OpCode
	Established  time.Time
	LastCxid     int64
	LastZxid     proto.Zxid
	LastResponse time.Time
	LastLatency  int64 // in milliseconds, like the other latencies
	MinLatency   int64
	AvgLatency   int64
	MaxLatency   int64
}

// Session is a client session.
type Session struct {
	ID      proto.SessionID
	Timeout int32
	Expiry  time.Time // deadline after rounding
	Local   bool
}

// WatchSummary contains the numbers of data watches, of their paths and of their connections.
type WatchSummary struct{ Connections, Paths, Watches int }

// Digest is the digest of the tree after transaction Zxid.
type Digest struct {
	Zxid   proto.Zxid
	Digest uint64
}

// Dirs contains the sizes of the data directories in bytes.
type Dirs struct{ DataSize, LogSize int64 }

// Snapshot describes the newest snapshot.
type Snapshot struct {
	Zxid proto.Zxid
	Size int64 // in bytes
	Time time.Time
}

// ErrNotLeader is the error of a leadership transfer on a server that does not lead.
var ErrNotLeader = errors.New("this server is not the leader")
