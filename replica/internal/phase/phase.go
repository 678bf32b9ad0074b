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
	Syncing               // has a role, but has not finished ZAB's discovery and synchronisation
	Serving               // has a role, and serves clients
	Ending                // its role has ended; it waits for the role's disk writes and deliveries
)

// InElection reports whether the member is looking for a leader, with or without serving reads.
func (p Phase) InElection() bool { return p == Looking || p == ReadOnly }

// InRole reports whether the member has a role that has not ended.
func (p Phase) InRole() bool { return p == Syncing || p == Serving }

func (p Phase) String() string {
	return [...]string{"looking", "read-only", "dialing", "syncing", "serving", "ending"}[p]
}
