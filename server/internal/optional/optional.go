// Package optional has the interfaces that gateway and admin find by type assertion. A server has
// all of these abilities, and the fakes of tests have only those that they need.
//
// A type assertion that fails turns a feature off without an error. So each type that is meant to
// implement one of these interfaces says so in a declaration that the compiler checks.
package optional

import (
	"context"

	"zebu/internal/monitor/traffic"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/server/clientlimit"
)

// LimitedNode is a gateway.Node with limits for the rates of clients.
type LimitedNode interface {
	Limits() *clientlimit.Limiter
}

// TurnsNode is a gateway.Node whose clients take turns. Its Propose finds the client in the
// context.
type TurnsNode interface {
	Turns() *admission.Scheduler
}

// DeferringNode is a gateway.Node that leaves the values in the response of a write to the gateway,
// which limits the memory of responses.
type DeferringNode interface {
	// StartPropose is Propose. If it returns values, the caller must fill them in and close them.
	StartPropose(context.Context, mvcc.Record) (mvcc.Result, *mvcc.Values, error)
}

// TrafficNode is a gateway.Node that records the traffic of its clients.
type TrafficNode interface {
	Traffic() *traffic.Recorder
}

// UsersNode is a gateway.Node that can check permissions while it does not serve its keys.
type UsersNode interface {
	ReadUsers(func(*mvcc.Store)) bool
}

// NamedNode is a gateway.Node that knows its host names. A web page can point any other name at it
// (DNS rebinding).
type NamedNode interface {
	HostNames() []string
}

// SpaceNode is a gateway.Node that refuses puts while disks are nearly full.
type SpaceNode interface {
	RefusesPuts() bool
}

// MeteredNode is a gateway.Node that reports how many reads the gateway has served.
type MeteredNode interface {
	CountReads(ranges, txns int)
}
