// Package gateway serves the etcd v3 API, gRPC and JSON on one port, for a server of the ensemble
// ([Node]).
//
// It has the same services, limits, error codes and error texts as etcd 3.6,
// and RangeStream from etcd 3.7. Package etcdtest compares it with etcd itself.
//
// The gateway checks requests ([mvcc.Check]), requests read indexes, proposes changes, and fills in
// response headers except for the revision. Package mvcc defines the records in the log and the
// state. [Authenticator] handles users and roles.
//
// # Differences from etcd
//
//   - Members are the servers of the ensemble. A member's id is its server id. A learner is an
//     observer; unlike a learner of etcd it serves all requests. A peer URL contains a server line
//     (see clusterServer). All ensembles have the same [ClusterID].
//   - The indexes in a status are zxids, and the term is the epoch.
//   - Defragment does not block other requests. Hash returns the hash of the key space.
//   - Downgrade always refuses, because there is no older version.
//   - Progress requests on a stream still work after a compaction has cancelled one of its watches.
//   - Callers of Lock and Election wait with their own permissions. In etcd all waiting callers
//     have the permissions of the first one.
//   - JSON over HTTP/2 needs TLS.
//   - A client certificate without a common name counts as no certificate.
//   - RangeStream refuses a sort target other than the key, even without a sort order. etcd sorts
//     each message separately and loses keys.
package gateway
