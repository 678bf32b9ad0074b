// Package replicastore is the recovery of a server: how its logs, snapshots, epochs and etcd keys
// are read at the start, and in which order they are changed. The server, the simulator and "zebu
// config check" all call it. It has no goroutine and no clock.
//
// # The keys belong to their log
//
// The etcd keys are not part of a snapshot. They are synced before each snapshot, and cannot be
// rolled back. So they normally end somewhere between the snapshot and the end of the log. In all
// other cases [History.Recover] needs evidence:
//
//   - The keys end before the snapshot. If the logs have everything in between, it is applied.
//     Otherwise the file keysSynced must show that no later keys were ever synced. That is the case
//     if the snapshot was written while the etcd API was off.
//   - The keys end after the log. A member may have applied a transaction that only others had
//     logged. It checks after each synchronisation that the leader's history contains it. A
//     standalone server has lost transactions.
//   - The keys have another id than keysSynced, or end at a zxid that the log skips. They belong to
//     another history.
//
// Without such evidence a member starts without keys, and gets those of a leader. It keeps its
// vote, unless the keys suggest that its log is incomplete. A standalone server does not start.
// A [KeysError] says what [History.ReadRemains] would lose.
//
// # Accepted losses
//
// A logged request has its result only on the state on which it was first evaluated. On another
// one, a comparison that has failed can succeed, and a refused write can be permitted. So keys that
// an operator accepts get no transaction of the log. They stay exactly as they are.
//
// Such keys also have their own users and roles, and may have authentication turned off. So if
// keysSynced or the skipped transactions show that authentication was in use, an empty
// acceptEtcdKeys is not enough, and 'zebu recover --accept-loss' needs a further flag.
//
// # Salvage
//
// A server without peers offers a salvage if the undamaged files of its keys have all records of
// some state, and the logs lead on from there. Values may be damaged. The message of the start and
// of [History.Check] says what it loses, and the operator accepts that like any other loss.
//
//  1. All records are copied to a new directory. A damaged change keeps its key, revisions and
//     lease, and gets an empty value. Users, roles and leases must be undamaged.
//  2. The rest of the log is applied. The state differs from the true one only in the lost values,
//     so each request has its true effect unless it compares or keeps one. Such a request ends this
//     step, and the later ones are lost.
//  3. Keys whose current value is lost are deleted. The last revision that has replaced a lost
//     value is compacted. So no read meets an empty value, and watchers learn of the change.
//  4. CURRENT names the new directory. Until then, a crash leaves the old one in use, and the next
//     start begins again. The old one is kept.
//
// A salvage fails in these cases:
//
//   - Badger's intact files match no complete state's checksum, or the logs do not continue from
//     that state.
//   - A damaged value's key is unknown: it is longer than the value, or longer than 1 KiB in a
//     *.segment, or a *.value has lost its *.outline.
//
// # Files
//
// These are in version-2 of dataDir. Zxids are hexadecimal.
//
//	etcd/<zxid>[.<n>]/     a key space that began with the state at this zxid
//	etcd/<zxid>[.<n>]/ID   its id; copies of the directory have the same one
//	etcd/<zxid>[.<n>]/DIFFERS
//	                       it differed from another member's keys, and is kept when it is replaced
//	etcd/damaged.<zxid>/   a key space that has been salvaged
//	etcd/CURRENT           "<directory> <zxid>": the key space in use, and where it was synced
//	etcd/NEXT              "<directory> <zxid>": it replaces CURRENT if the history is the
//	                       leader's snapshot at this zxid
//	etcdBegun              empty: there has been a key space
//	keysSynced             "<id> <zxid>": the same facts as CURRENT. Its name keeps it from being
//	                       lost or replaced together with etcd*. Older versions do not write it.
//	                       " auth" follows if authentication is enabled
//	digestsMatched         empty: a wrong digest in a replay is damage; see digest.go
//	acceptEtcdKeys         created by an operator: use the keys as they are, once. With the word
//	                       "access" in it, that applies even if authentication was in use
//
// Every file that is replaced atomically goes through vfs.Replace. Before any file changes, the
// daemon holds the ports, and package inuse looks for another server on the directory.
// Those are the client, election and discovery ports, or the client and peer URLs of 'zebu etcd'.
// They refuse connections until the state is restored.
package replicastore
