package status

import (
	"zebu/proto"
	"zebu/quorum"
)

// Etcd is the state of a server that the etcd API reports: its role in the ensemble, and the
// storage of its keys.
type Etcd struct {
	ServerID proto.ServerID
	Leader   proto.ServerID // [proto.NoServer] if there is none
	Serving  bool           // this server is the leader or follows one
	Observer bool           // this server does not vote; etcd calls it a learner
	Epoch    proto.Epoch    // etcd's Raft term
	Proposed proto.Zxid     // last known transaction
	Applied  proto.Zxid     // last applied transaction
	Config   *quorum.Config // nil on a standalone server
	Revision int64          // of the keys; 0 if there are none yet
	Compact  int64          // of the last compaction; -1 if there was none
	Size     int64          // of the storage on disk, in bytes
	InUse    int64          // by records, in bytes
	Quota    int64          // limit for InUse, in bytes; 0 if there is none
	Watches  int
	Leases   int
	// KeysDiffer means that the server does not serve its keys, because those of the members
	// differ.
	KeysDiffer bool
	// Numbers since the start. Only the leader renews leases.
	LeasesGranted, LeasesRevoked, LeasesRenewed int64
}

// KeysDiffer begins the problem that a server reports while [Etcd].KeysDiffer is set.
const KeysDiffer = "the etcd keys differ"

// EtcdGauge is a metric under the name that etcd uses for it.
type EtcdGauge struct {
	Name, Help string
	Value      int64
	Counter    bool // the value never decreases
}

// Gauges returns the metrics that a server with the etcd API shares with etcd.
func (e *Etcd) Gauges() []EtcdGauge {
	flag := func(b bool) int64 {
		if b {
			return 1
		}
		return 0
	}
	return []EtcdGauge{
		{"etcd_server_has_leader", "Whether or not a leader exists. 1 is existence, 0 is not.", flag(e.Leader != proto.NoServer), false},
		{"etcd_server_is_leader", "Whether or not this member is a leader. 1 if is, 0 otherwise.", flag(e.Leader == e.ServerID), false},
		{"etcd_server_is_learner", "Whether or not this member is a learner. 1 if is, 0 otherwise.", flag(e.Observer), false},
		{"etcd_server_quota_backend_bytes", "Current backend storage quota size in bytes.", e.Quota, false},
		{"etcd_mvcc_db_total_size_in_bytes", "Total size of the underlying database physically allocated in bytes.", e.Size, false},
		{"etcd_mvcc_db_total_size_in_use_in_bytes", "Total size of the underlying database logically in use in bytes.", e.InUse, false},
		{"etcd_debugging_mvcc_current_revision", "The current revision of store.", e.Revision, false},
		{"etcd_debugging_mvcc_compact_revision", "The revision of the last compaction in store.", e.Compact, false},
		{"etcd_debugging_mvcc_watcher_total", "Total number of watchers.", int64(e.Watches), false},
		{"etcd_debugging_lease_total", "Deprecated: etcd has no such metric. Number of leases.", int64(e.Leases), false},
		{"etcd_debugging_lease_granted_total", "The total number of granted leases.", e.LeasesGranted, true},
		{"etcd_debugging_lease_revoked_total", "The total number of revoked leases.", e.LeasesRevoked, true},
		{"etcd_debugging_lease_renewed_total", "The number of renewed leases seen by the leader.", e.LeasesRenewed, true},
	}
}
