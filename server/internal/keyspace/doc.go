// Package keyspace runs the etcd key space of a server: it writes the changes to Badger, compacts,
// and serves the streams of watches.
//
// The keys themselves are in [replica.Replica.Etcd], where the loop changes them. After each change
// the loop calls [Service.QueueChanges]. A goroutine, the committer, then writes batches to Badger.
// Changes can be read from memory before that, so neither the log nor the loop waits for Badger.
//
// Package replicastore describes the files.
package keyspace
