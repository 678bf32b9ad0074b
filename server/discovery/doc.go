// Package discovery answers queries about the services that have registered in ZooKeeper's tree,
// over DNS and over HTTP with the read-only part of Consul's API.
//
// There is no state except a cache. [Place] says where services register and in which layout. The
// [Catalog] reads these parts of the tree, and then only what changes. It holds the server's state
// lock for at most [maxReads] znodes at a time, and queries do not take that lock at all.
//
// The index of an answer comes from the zxids in the tree, so that it is the same on all servers
// and after each restart. Catalog.service computes it.
package discovery
