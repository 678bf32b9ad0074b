// Package phase defines the service states of a member.
package phase

// Phase is a member's service state. From one election to the next, a member passes through the
// phases in the order below, and may skip any but Looking.
type Phase uint8

// The phases of a member, in their usual order.
const (
	Looking  Phase = iota // takes part in an election, or waits to begin one
	ReadOnly              // like Looking, but serves reads meanwhile
	Dialing               // has elected another server, and has no link to it yet
	Syncing               // has a role whose epoch is not established on this server yet
	Serving               // has a role, and serves clients
	Ending                // the role has ended, but its writes are not complete
)

// InElection reports whether the member has no leader.
func (p Phase) InElection() bool { return p == Looking || p == ReadOnly }

// InRole reports whether the member has a role that has not ended.
func (p Phase) InRole() bool { return p == Syncing || p == Serving }

func (p Phase) String() string {
	return [...]string{"looking", "read-only", "dialing", "syncing", "serving", "ending"}[p]
}
