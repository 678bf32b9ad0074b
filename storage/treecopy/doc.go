// Package treecopy implements `zebu copy`: it copies a tree from one cluster to another while both
// are in use, compares two trees, and keeps copying changes. Each end is a path of a ZooKeeper
// cluster, reached through package client, or a prefix of etcd keys.
//
// A copy walks over the source, one batch of nodes after the other. It reads the nodes of a batch
// at both ends, writes the differences in transactions, and continues with the children. It keeps
// no state. To resume an interrupted copy, start a new one: it finds most nodes equal.
//
// A copy is not a snapshot. Each node is copied as it was when it was read. The destination equals
// the source once the source has not changed for the time of one pass, or once [Mirror.Follow] has
// copied all pending changes.
//
// Creating a child increments its parent's sequence counter, on zebu and on Apache ZooKeeper. So a
// counter is advanced by creating and deleting a child, up to 250 times per transaction.
//
// A restore ([OpenRestore]) is a copy whose source is a saved state. It never changes a node that a
// client has changed since the node was compared.
//
// The shell's import and diff ([NewPlan]) are a copy whose source is a [Tree] in memory. They
// collect all changes before the first is made, and check versions like a restore.
package treecopy
