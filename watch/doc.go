// Package watch implements the registry of watches: which connections watch which paths
// (docs/protocol/watches.md). It is only a data structure. The caller must serialize access,
// send the events and check the ACLs.
//
// A server can have millions of watches. The registry therefore keeps them in a few large slices
// without pointers, which the garbage collector does not scan.
package watch
