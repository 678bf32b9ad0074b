// Package recipes offers what programs commonly build on ZooKeeper: locks, elections, queues,
// barriers, counters, ids, groups, service discovery, configuration and caches. It works with zebu
// and Apache ZooKeeper, through github.com/go-zookeeper/zk, and needs only features of ZooKeeper
// 3.5. Other modules may use this package.
//
// # Sessions
//
// [Connect] returns a [Client], which has one session at a time and can use any of the given
// servers. A lost connection does not make calls fail. They wait for another server, find out
// whether a pending change was made, and continue. They also repeat requests that a rate limit has
// refused. Every call takes a context and returns soon after the context ends. Nodes that the call
// has created are then deleted in the background.
//
// When a session ends, everything that it held is lost: locks, leadership and leases. Other clients
// may then hold them.
//
// A server ends a session when it has received nothing from the client for the session timeout. A
// client without a connection cannot see that. A response from zebu guarantees the session for two
// thirds of the timeout, even if that server is cut off from its leader. The client therefore gives
// the session up half the timeout after it has sent the last request that got a response. A program
// that stops its work when [Lease.Context] ends thus stops before another client can get the lease.
//
// This assumes that all clocks run at the same speed. A suspended process cannot stop in time, with
// any lock service. With Apache ZooKeeper, nor can a client whose server is cut off from the
// leader, because that server responds for syncLimit ticks. Fencing tokens protect against both.
//
// # Fencing
//
// [Lease.Token] is the zxid at which the holder's node was created (czxid). A later holder always
// has a greater token, even if the nodes of the lock were deleted and created again in between. A
// protected resource rejects requests with a token smaller than the greatest it has seen; [Fence]
// does that in memory. So a holder that was suspended and continues too late does no harm. Data in
// ZooKeeper itself needs no comparison: add [Lease.Check] to the Multi that changes it.
//
// # No herd effect
//
// A waiting client watches only the node before its own, and no other client watches that node. A
// release therefore notifies one client. Several clients are notified only where all wait for the
// same event: the release of a writer's lock, a barrier, a new leader to observe, or a change in a
// cache.
//
// # The end of sequence numbers
//
// A directory has sequence numbers for 2^31-1 children. After them, locks, elections, semaphores,
// the Put of queues, a Take that has to wait, and [Sequence] return an error.
// docs/reference/recipes.md says how to go on.
//
// # Layouts
//
// The nodes have the layout of Apache Curator or of kazoo ([Layout]), so that programs in Java,
// Python and Go can share locks, elections, semaphores, queues and service discovery.
// docs/reference/recipes.md has a table.
package recipes
