// Package etcdfile writes and reads database files of etcd 3.6.
//
// [Send] writes zebu's etcd key space as such a file. It is the file that `etcdctl snapshot save`
// saves, and from which `etcdutl snapshot restore` creates a member. [Import] reads such a file.
//
// # File format
//
// The file is a bbolt database (go.etcd.io/bbolt) with these buckets:
//
//	key              changes, in the same form as in zebu's storage. The key is the revision
//	                 (8 bytes, '_', 8 bytes, 't' if a deletion), the value a KeyValue.
//	lease            id (8): lease as protobuf
//	alarm            alarm as protobuf: empty
//	auth             authEnabled (1), authRevision (8)
//	authUsers        name: authpb.User
//	authRoles        name: authpb.Role
//	meta             scheduledCompactRev and finishedCompactRev, as revisions;
//	                 consistent_index (8), the zxid; term (8), the epoch of the zxid;
//	                 storageVersion
//	members          id in hexadecimal: member as JSON. This package writes none.
//	members_removed  nothing
//	cluster          clusterVersion
//
// Numbers in parentheses are lengths in bytes. Numbers are big endian. A snapshot that was saved
// over the network has the SHA-256 of the database at its end. `etcdutl snapshot restore` requires
// it.
//
// Restoring a snapshot keeps the keys with all revisions since the last compaction, leases, alarms,
// users and roles. It creates new members and a new term. Import skips members and term as well.
//
// # Writing
//
// bbolt can build a database only in a file. This package writes the pages itself, from the first
// to the last, so that they can be sent at once. The first pages name the root and the size of the
// database. So a first pass counts the pages, for which the sizes of the values are enough.
package etcdfile

// The versions that written files contain.
const (
	storageVersion = "3.6.0"
	clusterVersion = "3.6.0"
)

var (
	bucketKey            = []byte("key")
	bucketLease          = []byte("lease")
	bucketAlarm          = []byte("alarm")
	bucketAuth           = []byte("auth")
	bucketAuthUsers      = []byte("authUsers")
	bucketAuthRoles      = []byte("authRoles")
	bucketMeta           = []byte("meta")
	bucketMembers        = []byte("members")
	bucketMembersRemoved = []byte("members_removed")
	bucketCluster        = []byte("cluster")
)

var (
	keyAuthEnabled     = []byte("authEnabled")
	keyAuthRevision    = []byte("authRevision")
	keyScheduled       = []byte("scheduledCompactRev")
	keyFinished        = []byte("finishedCompactRev")
	keyConsistentIndex = []byte("consistent_index")
	keyTerm            = []byte("term")
	keyStorageVersion  = []byte("storageVersion")
	keyClusterVersion  = []byte("clusterVersion")
)
