package replica

import "zebu/proto"

// This file says when a server calls its replica. The server and the simulator share these rules,
// so that a simulated server is no kinder to the replica than a real one.

// TouchInterval is the shortest time between two reports of the clients' activity.
const TouchInterval proto.Millis = 50

// MinTick is the shortest time between two ticks of the loop.
const MinTick proto.Millis = 10

// TickInterval returns the longest time between two ticks of the loop. It is short enough that
// sessions expire within their bucket.
func TickInterval(tickTime proto.Millis) proto.Millis {
	return min(max(tickTime/4, MinTick), 500)
}

// ReaderMayServe reports whether the reader of a connection may serve a request without the loop.
// isIdle says that all earlier requests of the connection have been answered.
func ReaderMayServe(op proto.OpCode, isIdle bool) bool {
	return isIdle && !IsWrite(op) && op != proto.OpSync
}
