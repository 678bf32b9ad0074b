// Package znode implements the replicated state machine of a ZooKeeper server: the tree of znodes
// and the transactions that change it.
//
// [Planner] turns a client's request into a transaction, as ZooKeeper's PrepRequestProcessor does.
// It checks the request against the tree and against all transactions that are planned but not
// applied yet. [Tree.Apply] applies a transaction, as ZooKeeper's DataTree does. Servers that apply
// the same transactions have the same tree and the same digest.
//
// The package does no I/O, reads no clock, starts no goroutines, takes no locks and uses no random
// numbers. Any number of goroutines may read a Tree while none changes it; the caller must use a
// lock for that. An [Image] is immutable and needs no lock.
//
// Decoded paths and data alias the transaction's buffer. The tree copies what it keeps.
//
// # Memory
//
// The tree keeps its nodes in chunks of 8 KiB. An image shares the chunks, and a change copies a
// chunk that an image shares (copy-on-write). So taking an image is fast, a snapshot holds the
// state at exactly one zxid, and writes continue meanwhile.
//
// Nodes refer to each other by number, and a node's name and data are one allocation. The name
// index holds no pointers either. That keeps garbage collection cheap for large trees. Lookups in a
// large tree mostly wait for memory, so callers prefetch the nodes of a batch (prefetch.go).
//
// # Keeper's dialect
//
// The planner turns the writes of ClickHouse Keeper into multis of ordinary operations, with checks
// as markers from which any server can make the reply (keeper.go).
package znode
