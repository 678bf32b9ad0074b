// Package backup takes backups of running servers, stores them, and reads them for a restore.
// docs/backup.md is the manual.
//
// # Protocol
//
// The AdminServer answers GET requests below [Path] with a stream of frames:
//
//	position  one position
//	snapshot  the znodes and sessions, an image of the etcd key space, and their position
//	log       the transactions after a [HistoryPoint], and a position after each group of them
//
// A frame is a kind (1 byte), a length (4), the data, and a CRC-32C (4) of the kinds, lengths and
// data of all frames so far. Numbers are big-endian. A frame with an error can end any stream.
//
// # Only committed transactions
//
// A server sends only what it had applied at a moment when it served clients. All of that is
// committed, so every later leader has it too. The receiver keeps transactions only when a position
// has followed them. By then the server has found no gap between the history point and its state.
//
// The exception is a survivor: a server without a leader sends its whole history if a request for a
// snapshot names its last zxid. The etcd transactions that its key space lacks follow the image,
// and the receiver applies them.
//
// Different ensembles use the same zxids. So a history point also has a hash of the transaction's
// header, which contains a session and a time. A server continues a backup only if it has that
// transaction. If the logs are purged, a job compares the ensemble's id, where both sides have one.
//
// # Files
//
// A directory has one subdirectory for each [Backup]:
//
//	backup.json  the [Manifest] and its checksum
//	znodes       the body of a ZooKeeper snapshot, compressed with Snappy
//	etcd         an image of package mvcc, compressed with Snappy; empty without the etcd API
//	log          a frame for each later transaction
//
// A subdirectory gets its name when it is complete and durable. After that, the log grows. It is
// synced before a new manifest with its length replaces the old one. So a log that is longer than
// the manifest says was interrupted, and a shorter one is damaged.
package backup
