package gateway

import (
	"context"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/monitor/status"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/internal/watchbudget"
)

// Node is the server for which a gateway serves the etcd API. Its methods may be called from any
// goroutine.
//
// Errors for clients are gRPC status errors, those of etcd's rpctypes if it has a suitable one.
// When a context ends, the error is that of the context. Propose, ReadIndex and Renew have their
// own timeout, which is as long as etcd's, and then return ErrGRPCTimeout. A context with a timeout
// for each call would cost more than the calls do.
type Node interface {
	// Propose sends a change through the leader to the log. It returns the result of applying the
	// change on this server. If the change was refused there, the Result contains the reason.
	// If the response lacks values, the caller must fill them in and close them. So it can limit
	// the memory of responses. With [Options.Admission], Propose finds the client in the context.
	//
	// An error means that the outcome is unknown or that nothing was proposed. It is ErrGRPCTimeout
	// or ErrGRPCNoLeader if there is no leader, and [mvcc.ErrUnknown] if the result was lost with
	// the leader. It has the code Unavailable too if this server is cut off, or if an Apache
	// ZooKeeper server is a member of the ensemble.
	//
	// For a LeaseGrant, Propose fills in a missing lease id and enforces the minimum TTL.
	Propose(ctx context.Context, r mvcc.Record) (mvcc.Result, *mvcc.Values, error)
	// ReadIndex waits until this server has applied everything that any server had committed when
	// ReadIndex was called.
	ReadIndex(ctx context.Context) error
	// Read calls f with the state, which does not change until f returns. f must be fast, must not
	// change the state and must not keep references to it. A [mvcc.Read] that f starts is finished
	// outside.
	//
	// Read returns false and does not call f if the server has no state. This happens while it
	// stops, or if it has lost its state and has not received a new one from the leader yet. It
	// also happens if the server is stalled and would have to wait.
	Read(f func(*mvcc.Store)) bool
	// ReadUsers is like Read, but also works while the keys differ from those of other members. f
	// must look only at users and roles.
	ReadUsers(f func(*mvcc.Store)) bool
	// Stalled reports whether the node has made no progress for some time. It is called for every
	// read, so it must be fast on a healthy node. It never hangs.
	Stalled() bool
	// Responsive reports whether the node is not stalled, and Read can be called without hanging.
	// It may wait until that is known, but never hangs.
	Responsive() bool
	// RefusesPuts reports whether puts fail because a disk is nearly full.
	RefusesPuts() bool
	// CountReads adds the reads that the gateway has served to the metrics.
	CountReads(ranges, txns int)
	// OpenWatches opens a stream of watches.
	OpenWatches() Watches
	// Renew renews a lease through the leader. It returns the TTL in seconds, or 0 if the lease
	// does not exist.
	Renew(ctx context.Context, id mvcc.LeaseID) (ttl int64, err error)
	// Remaining asks the leader for the remaining time of a lease in seconds. It returns -1 if the
	// lease does not exist.
	Remaining(ctx context.Context, id mvcc.LeaseID) (int64, error)
	// Term returns the epoch and its leader, or [proto.NoServer] if there is none now. It is called
	// for every response, so it must not take a lock.
	Term() (proto.Epoch, proto.ServerID)
	// Status returns the state of the server, its ensemble and its storage.
	Status() status.Etcd
	// Reconfigure changes the configuration of the ensemble and returns the new one. The arguments
	// have the format of ZooKeeper's reconfig.
	Reconfigure(ctx context.Context, joining, leaving string) (string, error)
	// MoveLeader transfers leadership to another voter.
	MoveLeader(ctx context.Context, to proto.ServerID) error
	// Snapshot returns a view of the current state, which later changes do not affect. The caller
	// closes it.
	Snapshot(ctx context.Context) (mvcc.View, error)
	// Defragment returns free space to the file system.
	Defragment(ctx context.Context) error
	// Metrics writes the server's metrics in the text format of Prometheus.
	Metrics(w io.Writer) error
}

// Watches is a stream of watches. One goroutine may call Next while another calls the other
// methods.
type Watches interface {
	// Create creates a watch. Next returns the response.
	Create(r *pb.WatchCreateRequest)
	// Cancel cancels a watch. If the watch exists, Next returns the response.
	Cancel(watch int64)
	// Progress requests a progress notification. Next returns it when all watches of the
	// stream are synced.
	Progress()
	// Next waits for responses and returns all that are ready, in order. The slice is valid until
	// the next call. The error is that of the context, or the reason why the server ended the
	// stream: it stops, or its state was replaced.
	Next(ctx context.Context) ([]mvcc.WatchResponse, error)
	// UseJSON says that the responses are converted to JSON. Only the caller of Next may call it.
	UseJSON(watchbudget.JSON)
	// Holdings returns about how many bytes the end of this stream would free, how many all streams
	// hold or wait for beyond their limit, and whether this one lacks memory. It may be called at
	// any time, and never hangs.
	Holdings() (own, excess int64, lacks bool)
	// Close ends the stream.
	Close()
}
