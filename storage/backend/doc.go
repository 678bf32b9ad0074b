// Package backend serves the etcd API: it stores the records of the key space (package mvcc) in
// Badger.
//
// All that depends on Badger's private formats and names is in [badgerfiles].
//
// # What survives a crash
//
// Commit waits for the disk only for values that are in files beside Badger. The ZAB log already
// has every record, so what is lost here is applied again.
//
// If the process is killed, nothing is lost. If the machine loses power, the disk has everything
// that [Backend.Sync] has waited for. Of later writes, any page may be missing, even in the middle
// of a batch. Open restores the state of the last Sync or a later one. If something is missing that
// was synced, it returns an error that wraps mvcc.ErrDamaged, and changes nothing. The directory
// must then be filled again from a snapshot or another server ([Remove], [Backend.Import]). A state
// with gaps is never served.
//
// Old logs may be deleted only up to the zxid that Sync has returned.
//
// This is how Badger stores its data, and what this package does before Badger opens the directory:
//
//   - Each write of Badger has a version, one greater than that of the write before. Badger writes
//     it to the log of a memtable (*.mem), which it never syncs. It turns whole memtables into
//     tables (*.sst), in their order. It syncs a table before it adds the table to the list of
//     tables (MANIFEST), and syncs that list before it deletes files that are no longer needed. So
//     the tables have all writes up to their highest version. This package reads the logs as long
//     as each write follows the one before. It removes torn ends, logs after a gap, and logs whose
//     tables exist. It also removes logs that Badger had emptied but not yet deleted, because
//     Badger would not open with them.
//
//   - Badger does not open a MANIFEST whose last record is incomplete. This package removes such a
//     record. The files that this record would have made superfluous still exist.
//
//   - Badger ignores a table whose index is damaged, and takes a damaged block for the end of a
//     table. So this package reads all tables at each start and verifies their checksums. They are
//     small, because most values are in segments.
//
//   - Badger stores large values in separate files (*.vlog), and does not sync these before the
//     tables that refer to them. So Badger gets no such values; see below.
//
//   - Badger removes all records in several steps. STATE says that this is in progress, and after
//     an interruption it is repeated.
//
//   - After a failed sync, the contents of the memtables' logs and of MANIFEST may exist only in
//     the system's cache. So nothing is written until the next Open, and Open writes these files
//     anew.
//
// All these repairs can be interrupted and repeated. They need a file system with this property: if
// the removal of a file has survived a crash, so have the names of all files that were created
// before it. ext4, XFS and Btrfs have it.
//
// The file STATE says which part of the directory is known to be on disk. It contains signature and
// format (8), whether everything is being removed (8), the last batch (8), the version of Badger's
// last write (8), the version before the first write since everything was removed (8), and the
// CRC-32C of all that (4). Sync and Close replace it. The file GUARD is locked while the directory
// is open.
//
// Batches are numbered, and each leaves a commit record that leads to the previous one. Open
// refuses a directory if the commit record of a batch since the last Sync is missing.
//
// # Records besides those of mvcc
//
//	k main(8) '~' number(8)
//	    The commit record of a batch that reached a revision: the number of the last batch known to
//	    be synced (8), the main(8) of the commit record before, mvcc's record z. Its expiry time in
//	    Badger is 2^63 plus the sum of all records; see "Lost records".
//	k ff…ff(8) '^' key
//	    The value of key is large. This record has the same value as key itself, whose user meta
//	    in Badger is 1: number(8) no(4) size(8) CRC-32C(4).
//
// mvcc's record z has no key of its own. Everything new is together at the end of the keys. So
// Badger's new tables do not overlap the old ones, and need not be merged with them.
//
// # Large batches
//
// A write of Badger has at most about 1 MB. The new changes of a batch may take several writes. The
// last write has everything else. Until it exists, the other writes have no effect, and the next
// Open removes them.
//
// One request can need more than that last write: the deletion of a role changes all its users.
// Such a batch is split into pieces, which are committed like batches, each with the new record z.
// The first piece has the new changes and the intent, a record that lists all other operations. The
// next pieces carry these out, and the last one deletes the intent. Until then, views show the
// state before the batch. If Open finds an intent, it carries out all its operations again.
//
// # Failed merges
//
// If Badger 4.9.6 cannot create a table during a merge, it ignores the error (levels.go,
// inflightBuilders.Done), and would delete the old tables. So this package counts the tables that a
// merge builds, and compares that with the record that the merge appends to MANIFEST. It does so
// when Badger syncs that file. Until then, reads use the old tables, and no other record can
// follow. Only one merge runs at a time.
//
//   - If a table is missing, the record is removed and the sync returns an error. Badger keeps the
//     old tables, and repeats the merge after a second. Writes wait when level 0 is full.
//
//   - Otherwise an empty record is appended. If a crash leaves a merge as the last record, it was
//     not verified, and Open goes back to the old tables.
//
// # Lost records
//
// If a table gets lost nevertheless, as it can with older versions of zebu, records vanish, or
// deleted and replaced ones come back. All files still have valid checksums. mvcc finds gaps only
// in the changes after the last compaction. A start would lack keys, and would remove the files
// that have their values.
//
// So each commit record has the sum of the hashes of all records after its batch, modulo 2^63. The
// hash of a change covers only its key, so a put needs no read and a move changes nothing. Other
// hashes cover key and value. Commit records, filler, parts, and changes of an interrupted batch do
// not count. Open and [Inspect] compute the sum from the records. If it differs, they refuse the
// directory, before any record or file of values is removed.
//
// A copy of all records, for a backup or another server, adds up the hashes of those that it reads
// ([mvcc.View.ScanAll]). If the sum differs, the copy fails before its end, and the server stops
// ([Backend.OnDamage]). A read of a lost key stops it too, because mvcc's index has its revision.
//
// The sum is in the commit record's expiry time for two reasons. Older versions of zebu ignore it
// there, but would refuse a longer value. And it cannot get lost without the commit record, as a
// record of its own could. Commit records that older versions write have no sum. Open then begins
// with that of the records.
//
// # Segments
//
// Badger writes a value to a log, to a table, and again with each merge. So it does not get the
// values of changes above 256 bytes. These are appended to segments, files of about 32 MiB with the
// names <number>.segment that contain nothing else. The record of such a change has the user meta
// 2, and an extent as its value: segment(4) offset(4) size(4), and the CRC-32C of key and value
// (4). The KeyValue without its field Value follows, unless the etcd key is very long. That is all
// that mvcc needs for its index, so a start reads no segments.
//
// Badger's records alone are the state. Four rules ensure that each of them finds its value, in
// whichever state a crash leaves Badger:
//
//   - A value, and the name of its file, are synced before Badger gets the extent. So whatever a
//     crash tears at the end of a segment, no record refers to it.
//
//   - Bytes of a segment never change. After an Open, and after a write or sync that has failed,
//     values go to a new segment.
//
//   - A segment is removed when no record refers to it, the write that has deleted or replaced the
//     last such record is synced, and all views from before that write are closed. To know when,
//     the writer counts the live bytes of each segment. The counts are not stored: Open computes
//     them from the records, after it has made these durable, and removes segments without any.
//
//   - When at most half of a segment is live, its values are moved: they are appended and synced
//     like new ones, and then their records are replaced. That is a write of Badger like any other,
//     and changes nothing that a view can see. If it is lost, the old segment still exists.
//
// Segments use at most about twice the space of their live values, and an eighth more until a pass
// of moves begins. Moves write at most as many bytes as they free. A pass takes only as many
// segments as the disk has space to empty.
//
// Before the first segment is created, STATE gets the format 3, which older versions of zebu
// refuse. Until then it says 1, also for format 2. Values that these formats have in Badger stay
// there until they are deleted.
//
// # Damage in segments
//
// Open refuses a directory if an extent lies outside the segments. Each read verifies the checksum
// of its value, so a damaged value is never served, sent or moved.
//
// Open also verifies all values if they have at most 128 MiB. More would delay the start too much,
// so a goroutine verifies them afterwards, at up to 100 MB a second. When it, or any read, cannot
// get a value, the file SUSPECT is created, nothing more is written, and the server stops
// ([Backend.OnDamage]). With that file, Open verifies all values whatever their size, and so
// refuses the directory. If a crash loses the file, the damage is found again.
//
// The goroutine verifies all values again every six hours, including the large ones.
//
// [Salvage] reads what is left of such a directory.
//
// # Large values
//
// A value above a twentieth of a memtable has a file of its own. The no-th large value of a batch
// is in <number>-<no>.value. Commit syncs that file before Badger gets the record. The file is
// removed when the deletion of the record is synced and all older views are closed. Open verifies
// these files, and removes those without a record. A read that finds one damaged stops the server,
// as with a segment.
//
// If that file is lost, [Salvage] must know the etcd key, or an older value would come back. So
// <number>-<no>.outline has the KeyValue without its field Value, and a CRC-32C (4). It is a file
// because older versions of zebu would refuse a longer record. Open writes those that are missing.
//
// Directories of format 1 have large values in parts, with the keys k main(8) '^' number(8) no(4)
// part(4). The record of such a value is main(8) number(8) no(4), the size of the value (8), and
// that of each part but the last (8). These values stay where they are until they are deleted.
//
// # Memory
//
// Badger's defaults are meant for dedicated servers: five memtables of 64 MiB, and a cache of 256
// MiB. Here, memtables have 8 MiB. Tables are not compressed, and are read through the system's
// page cache, as segments are. Conflicts are not tracked, because there is only one writer. Tables
// are mapped into memory, and the pages in use count as memory of the process. A goroutine releases
// them when many have been used ([Backend.Release]). [Shared] caches up to 128 MiB of values that
// were read.
//
// Values of up to 64 KiB stay in the cache for two minutes after a range has read them. If the
// store is larger than the cache, values beyond the first 16 MiB are cached at their second read.
//
// Clients share 32 slots for reads of value files, because each read occupies a thread; see
// [mvcc.Read.LimitReads]. A value in a segment needs no slot if the page cache has it.
package backend
