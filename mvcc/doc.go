// Package mvcc serves the etcd API: it implements the key space as a state machine without I/O.
// [Store] has the revisions, transactions, leases, alarms and compaction. [Hub] has the watches.
// [Lessor] is the leader's clock for leases. The package starts no goroutine, uses no lock, and
// reads neither a clock nor random numbers. It returns what must be stored as a [Batch], and reads
// stored values from a [Storage]. [Memory] is a storage for tests and simulation; package backend
// has one that uses Badger.
//
// Requests and responses are etcd's own messages (go.etcd.io/etcd/api/v3). Errors are the values of
// its rpctypes, because clients compare their texts. A gateway passes both on and only fills in the
// ids of the cluster and the member, and the term. The behaviour is that of etcd 3.6; etcdtest
// compares it with etcd's own packages.
//
// # How a server uses it
//
// Writes. For each committed transaction of type [proto.OpEtcd], the server holds the lock of its
// state and calls [Store.StartApply] if one of its clients waits, or else [Store.Replay]. It passes
// the result to [Hub.Publish]. [Values.Fill] completes the response without the lock. For other
// transactions the server calls [Store.Advance]. After a batch of transactions, it calls
// [Store.TakeBatch]. Another goroutine commits the batch, and the server then calls
// [Store.BatchCommitted], again with the lock held. So neither the log nor an apply waits for the
// storage.
//
// Start. The server calls [Open] and replays the log from [Store.Applied] on. If the log ends
// before that, it has lost transactions that the storage has, and the storage must be filled again.
// Before old logs are deleted, the server calls [Store.ForceTakeBatch], commits the batch and syncs
// the storage. Then the logs up to the synced zxid are no longer needed.
//
// Reads. [Store.StartRange] and [Store.StartHash] need the read lock; Finish does not. A
// linearizable read must first wait until the local state has reached the read index that a quorum
// has confirmed. [ReadOnly] transactions are reads too. A large selection is made in steps, so that
// writes can go on.
//
// Watches. The server sends the responses to the streams in the order in which the Hub returns
// them. If a stream accepts no more, the server blocks it with [Hub.Block], and the other streams
// continue. While watches lag, the server calls [Hub.StartCatchUp] with the lock held,
// [CatchUp.Read] on a view without it, and [Hub.FinishCatchUp] with the lock held. While
// [Store.Compacting] is true, it calls [Store.CompactStep] now and then.
//
// Leases. The leader has a [Lessor] from the time when it has applied the whole log of earlier
// epochs until its leadership ends. It reports each applied grant, revocation and checkpoint to the
// Lessor. It proposes a LeaseRevoke for each lease that the Lessor reports as expired, with the
// epoch set in the record. Before a LeaseGrant is proposed, it is completed with
// [Store.CompleteGrant]. Every request is checked with [Check] and [Store.CheckQuota].
//
// # The record in the ZAB log
//
// An etcd mutation is a transaction of type [proto.OpEtcd], a number that ZooKeeper does not use.
// Its body:
//
//	kind          1 byte   a Kind: which request it is
//	epoch         uvarint  0, or the epoch of the leader that decided this: in any other epoch
//	                       the record has no effect
//	auth revision uvarint  that under which the user's rights were checked
//	user          uvarint length, bytes; empty without authentication
//	request       the rest: the protobuf of etcd's request message
//
// The request is complete. Everything that would need a clock or a random number, such as the id of
// a lease ([Store.CompleteGrant]), has been filled in before it is proposed. So every server
// applies the same bytes to the same state with the same result ([Store.Apply]). Compares and
// checks are evaluated when the record is applied.
//
// # Records in storage
//
// The first letter of a key is the type of the record. Numbers are big endian.
//
//	k main(8) '_' sub(8) ['t']  one change: the KeyValue's protobuf; 't' marks a deletion.
//	                            Byte for byte as in etcd's bucket "key"
//	l id(8)                     a lease: granted TTL (8), remaining TTL at the last checkpoint (8)
//	a type(4) member(8)         an active alarm: empty
//	u key                       of the [Authority]: users, roles
//	z                           applied zxid (8), revision (8), scheduled compaction (8),
//	                            finished compaction (8)
//
// Record z is the meta record. Each batch contains it. So if the storage keeps batches whole and in
// order, it always knows the zxid of its state. Records of type k above the revision in z are left
// over from a batch that was interrupted. The storage removes them when it is opened
// ([PartialBatchKeys]).
//
// # Image
//
// A [View] of the storage is the state at one zxid. [WriteImage] writes it as a stream, and
// [ReadImage] reads the stream in batches. Images are used for snapshots, and for servers that lag
// too far behind.
//
// # The index
//
// All keys are in memory, in a B+ tree whose leaves are flat arrays, so the garbage collector has
// almost nothing to scan (tree.go). Each node counts the keys below it. An entry has only the last
// version of its key. Older ones are in a queue in the order in which they were replaced, and a
// compaction takes them from its front (replaced.go). Open builds the index from the storage alone.
//
// # Previous values
//
// Range watches with prev_kv share a budget of about 16 MiB of previous values per revision, and so
// do watches of single keys. Each event also costs 200 bytes per distinct matching range and
// filter. Beyond that, some or all of these watches fall behind, and the server reads their values
// between other writes.
package mvcc
