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
	Revision int64          // current revision of the keys; 0 if there are none yet
	Compact  int64          // revision of the last compaction; -1 if there was none
	Size     int64          // bytes that the storage takes on disk
	InUse    int64          // bytes that records use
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
	gauges := []EtcdGauge{
		{
			Name:  "etcd_server_has_leader",
			Help:  "Whether or not a leader exists. 1 is existence, 0 is not.",
			Value: flag(e.Leader != proto.NoServer),
		},
		{
			Name:  "etcd_server_is_leader",
			Help:  "Whether or not this member is a leader. 1 if is, 0 otherwise.",
			Value: flag(e.Leader == e.ServerID),
		},
		{
			Name:  "etcd_server_is_learner",
			Help:  "Whether or not this member is a learner. 1 if is, 0 otherwise.",
			Value: flag(e.Observer),
		},
		{
			Name:  "etcd_server_quota_backend_bytes",
			Help:  "Current backend storage quota size in bytes.",
			Value: e.Quota,
		},
		{
			Name:  "etcd_mvcc_db_total_size_in_bytes",
			Help:  "Total size of the underlying database physically allocated in bytes.",
			Value: e.Size,
		},
		{
			Name:  "etcd_mvcc_db_total_size_in_use_in_bytes",
			Help:  "Total size of the underlying database logically in use in bytes.",
			Value: e.InUse,
		},
		{
			Name:  "etcd_debugging_mvcc_current_revision",
			Help:  "The current revision of store.",
			Value: e.Revision,
		},
		{
			Name:  "etcd_debugging_mvcc_compact_revision",
			Help:  "The revision of the last compaction in store.",
			Value: e.Compact,
		},
		{
			Name:  "etcd_debugging_mvcc_watcher_total",
			Help:  "Total number of watchers.",
			Value: int64(e.Watches),
		},
	}
	return append(gauges, e.leaseGauges()...)
}

func (e *Etcd) leaseGauges() []EtcdGauge {
	return []EtcdGauge{
		{
			Name:  "etcd_debugging_lease_total",
			Help:  "Number of leases. etcd has no such metric.",
			Value: int64(e.Leases),
		},
		{
			Name:    "etcd_debugging_lease_granted_total",
			Help:    "The total number of granted leases.",
			Value:   e.LeasesGranted,
			Counter: true,
		},
		{
			Name:    "etcd_debugging_lease_revoked_total",
			Help:    "The total number of revoked leases.",
			Value:   e.LeasesRevoked,
			Counter: true,
		},
		{
			Name:    "etcd_debugging_lease_renewed_total",
			Help:    "The number of renewed leases seen by the leader.",
			Value:   e.LeasesRenewed,
			Counter: true,
		},
	}
}
