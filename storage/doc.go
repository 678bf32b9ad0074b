// Package storage stores the state of a server on disk, in ZooKeeper's formats: the transaction
// log, snapshots and the epoch files. docs/protocol/files.md describes the formats. Apache
// ZooKeeper 3.8 and 3.9 can use a directory that zebu has written, and vice versa.
//
// # Files
//
// <LogDir>/version-2 contains the logs: log.<hex zxid of the first transaction>.
// <DataDir>/version-2 contains the snapshots, acceptedEpoch and currentEpoch. The name of a
// snapshot is snapshot.<hex zxid>, with .gz or .snappy if it is compressed. Both directories
// contain zebu.lock, which prevents a second zebu server from using them. ZooKeeper ignores names
// that it does not know. The names of incomplete files begin with "tmp.".
//
// # Guarantees
//
// If [Log.Append] returns nil, [Store.Restore] reads the transactions back after any crash.
//
// If Append returns an error, it is unknown what was written. The log accepts no more transactions,
// and the server must stop. The next Restore determines what the log contains.
//
// After a crash, a log can end in an incomplete batch. Restore removes it. Restore refuses
// everything else that it cannot read: a damaged record, a missing zxid, or logs without the
// snapshot that they continue. Otherwise a server with a gap in its history could pass that history
// on to others. For damage, the error is a [CorruptError] with the file and the offset.
//
// A read that fails twice with an I/O error is damage too, and never the end of a file. It costs
// what wrong bytes at that place would cost. [CorruptionReason] recognises both.
//
// # Trailers in logs
//
// A trailer follows the last record of a log. It records what was durable, so that damage is never
// mistaken for a batch that a crash has interrupted. The header of such a log has the dbid
// 0x7a656275 ("zebu") instead of 0. The trailer begins at the first sector boundary (a multiple of
// 512) that is at least 12 bytes after the record. The bytes between them are zeros, which every
// reader takes for the end of the log. All numbers are big-endian:
//
//	4 bytes  "ZTRL"
//	uint32   CRC-32C of the rest
//	int64    end: the offset at which the last record ends
//	int64    synced: everything before this offset is durable
//	int32    number of sectors between synced and end that contain only zeros
//
// The trailer is written twice. The first trailer is written together with the batch. It says that
// everything before the batch is durable. After the sync, the second trailer replaces the first. It
// says that the batch is durable too. The second trailer itself is not synced. The next batch
// overwrites it.
//
// # The end of a log, or damage
//
// A record is invalid if it is incomplete or its checksum is wrong. Then the log either ends before
// the record, or is damaged. To decide that, a reader looks for the first trailer after the record.
// After a crash, any sector of the last batch can have its previous contents: zeros, or the
// previous trailer. Therefore there are four cases:
//
//   - The trailer's end is not after the start of the record. The batch that would have replaced
//     this trailer was not written completely. So it was never synced, and nothing in it was
//     acknowledged. The log ends here.
//   - The record is before synced. It is damaged.
//   - The record belongs to the batch of this trailer, which may have been synced. If more sectors
//     of the batch contain only zeros than the trailer says, some of them were not written, and the
//     log ends here. Otherwise all were written, and the record is damaged.
//   - There is no trailer. The last batch was not written completely, and the log ends here. But if
//     a valid record follows, and no sector before that is empty, the record is damaged.
//
// If only the process has crashed, the second trailer exists, and the result is certain. After a
// power failure, the second trailer may be lost. Then one kind of damage to the last batch is
// mistaken for the end of the log: a sector that had a single byte other than 0, which has become
// 0.
//
// Some logs have no trailers: those of ZooKeeper, of older versions of zebu, and those written with
// forceSync=no. There, an invalid record is damaged if a valid one follows, or if only its data,
// its checksum, its length or its last byte is wrong. Otherwise the log ends. A power failure can
// leave such a log in a state that is mistaken for damage.
//
// # The mark
//
// A trailer is lost together with the end of its log. So package storage/historyend records
// how far the history went, and gives Restore its verdict. The record does not count if
// currentEpoch has a later epoch than its copy. Another program has then followed a new leader,
// which may have truncated the history. Within one epoch, a leader sends again all that it
// truncates. If the other program is stopped before it has synchronised, a truncated history counts
// as damaged.
//
// # Links between logs
//
// Within an epoch, the zxids show a missing transaction. They do not show that the end of an epoch
// is missing. So a log that begins an epoch has a link: an empty file whose name has the zxid and
// the checksum of its first transaction, and the zxid before that: link.<zxid>.<checksum>.<zxid>.
// It is created before the log, and the sync of the directory that the log needs covers it.
// Restore, Truncate and the readers for learners and backups report a gap if they come to that
// transaction from an earlier zxid than the link has.
//
// A link cannot be out of date. All histories that contain a transaction agree on those before it,
// and the checksum tells it from a transaction of another ensemble with the same zxid.
// For Restore, a log without a link, as other programs write it, continues whatever comes before
// it. But a [Span] ends there, so that a learner gets a snapshot instead. It also ends at a
// snapshot that may contain more than the logs; see epochstart.go.
//
// # Failed syncs
//
// After a failed sync, Linux treats the pages in its cache as written. The next process can read
// them, and its own sync succeeds without writing them. They are lost at the next power failure.
// Therefore Restore copies everything after synced to a new log before the server uses it. The copy
// starts at the page that contains synced. When the new log is durable, Restore truncates the old
// one. Until then, both logs contain these records, and readers stop reading a log where the next
// one begins.
//
// After a clean stop and after most crashes, there is nothing to copy. If a write has destroyed the
// trailer, the mark takes the place of synced. Any other log without a trailer is copied
// completely, once.
//
// # Copies of the epochs
//
// An epoch file has no checksum. So each has a copy: an empty file such as copy.acceptedEpoch.5.
// The epoch is in the name, so the sync of the directory that the epoch file needs covers it too.
// The copy changes first. So it is never behind an epoch on which zebu has acted.
// After a crash it can be ahead. That is safe: the caller was ready for that epoch to be durable.
//
// Other programs change the files and not the copies. So a file is restored from its copy only if
// the other file agrees with its own copy, and no server can have left it as it is:
//
//   - It is unreadable, or contains no number.
//   - Its epoch is below the copy. Epochs never decrease.
//   - currentEpoch is above acceptedEpoch.
//   - It is missing, but the history is there.
//
// In all other cases the files count, and the copies are made anew. But acceptedEpoch never goes
// below a copy, so a server keeps its promises when older files are copied over its own. Two faults remain unnoticed:
// a wrong epoch that is a possible later one, and damage to the only file that another program has
// changed since zebu last ran.
//
// # Snapshots without logs
//
// A snapshot without logs or a mark, as after a restore, is accepted. A standalone server warns,
// because ZooKeeper leaves no such directory. A snapshot whose name has the wrong zxid is renamed
// if there are no logs. The server never starts from a snapshot that is older than its name says.
//
// All disk access goes through internal/sys/vfs.
package storage
