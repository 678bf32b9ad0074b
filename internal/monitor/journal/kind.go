package journal

import (
	"maps"
	"slices"

	"go.uber.org/zap/zapcore"
)

// Kind says what an event is about. Each kind has its own rate and its own room, so a flood of
// one kind does not push out the others.
type Kind string

// The kinds. A journal drops those that are not in the table below.
const (
	Start          Kind = "start"
	Stop           Kind = "stop"
	Election       Kind = "election" // a role has ended, or service has begun
	Link           Kind = "link"     // a link between two servers has ended
	Members        Kind = "members"
	Priority       Kind = "priority" // why a preferred server does not lead
	Recovery       Kind = "recovery" // a survivor has become the only member
	SessionExpired Kind = "session-expired"
	LeaseExpired   Kind = "lease-expired"
	SlowRequest    Kind = "slow-request"
	SlowDisk       Kind = "slow-disk"
	OpenZnode      Kind = "open-znode" // an older leader has ignored inherit
	Damage         Kind = "damage"
	Stall          Kind = "stall"   // the server has made no progress
	Limit          Kind = "limit"   // a client has reached a limit
	Memory         Kind = "memory"  // the memory limit is too small for a response
	Refused        Kind = "refused" // a client's handshake was refused
	Flood          Kind = "flood"   // clients send much more than before
	Order          Kind = "order"   // an administrator has limited a client, or ended a session
	// Session names the client of a session that has written something, and Lease the client that
	// has asked for a lease. A [Query] returns these only on request.
	Session Kind = "session"
	Lease   Kind = "lease"
)

func (k Kind) namesClient() bool { return k == Session || k == Lease }

// isAboutServers reports whether events of the kind contain nothing about clients or their data.
func (k Kind) isAboutServers() bool {
	switch k {
	case Start, Stop, Election, Link, Members, Priority, Recovery, SlowDisk, Damage, Stall:
		return true
	}
	return false
}

// rules are the limits of a kind.
type rules struct {
	level zapcore.Level // of the line in the log; at most Info for a routine event
	keep  int           // the number of events that a journal keeps
	rate  rate
	// perHost is the rate for one client address, so that a flood from there hides no others. The
	// zero value means no limit.
	perHost rate
	// perClient is the rate for one connection.
	perClient rate
}

var kinds = map[Kind]rules{
	Start:          {level: zapcore.WarnLevel, keep: 100, rate: rate{10, 1}},
	Stop:           {level: zapcore.WarnLevel, keep: 100, rate: rate{10, 1}},
	Election:       {level: zapcore.WarnLevel, keep: 500, rate: rate{50, 1}},
	Link:           {level: zapcore.WarnLevel, keep: 500, rate: rate{50, 1}},
	Members:        {level: zapcore.InfoLevel, keep: 100, rate: rate{50, 1}},
	Priority:       {level: zapcore.InfoLevel, keep: 100, rate: rate{20, 0.1}},
	Recovery:       {level: zapcore.WarnLevel, keep: 100, rate: rate{10, 1}},
	SessionExpired: {level: zapcore.InfoLevel, keep: 2000, rate: rate{1000, 10}},
	LeaseExpired:   {level: zapcore.InfoLevel, keep: 1000, rate: rate{100, 1}},
	SlowDisk:       {level: zapcore.WarnLevel, keep: 500, rate: rate{10, 0.2}},
	OpenZnode:      {level: zapcore.WarnLevel, keep: 100, rate: rate{10, 0.2}},
	Damage:         {level: zapcore.WarnLevel, keep: 100, rate: rate{20, 0.2}},
	Stall:          {level: zapcore.WarnLevel, keep: 100, rate: rate{10, 0.2}},
	Flood:          {level: zapcore.InfoLevel, keep: 500, rate: rate{20, 0.2}},
	Order:          {level: zapcore.InfoLevel, keep: 500, rate: rate{200, 10}},
	Lease:          {level: zapcore.DebugLevel, keep: 5000, rate: rate{2000, 50}},
	SlowRequest: {
		level:     zapcore.WarnLevel,
		keep:      1000,
		rate:      rate{100, 2},
		perHost:   rate{30, 1},
		perClient: rate{3, 0.2},
	},
	Limit: {
		level:     zapcore.WarnLevel,
		keep:      500,
		rate:      rate{50, 1},
		perHost:   rate{20, 0.5},
		perClient: rate{3, 0.1},
	},
	Memory: {
		level:     zapcore.WarnLevel,
		keep:      500,
		rate:      rate{20, 0.1},
		perClient: rate{1, 1.0 / 60},
	},
	Refused: {
		level:     zapcore.WarnLevel,
		keep:      1000,
		rate:      rate{100, 1},
		perHost:   rate{30, 0.5},
		perClient: rate{3, 0.1},
	},
	Session: {
		level:   zapcore.DebugLevel,
		keep:    20_000,
		rate:    rate{10_000, 200},
		perHost: rate{5000, 50},
	},
}

// Kinds returns all kinds, sorted.
func Kinds() []Kind { return slices.Sorted(maps.Keys(kinds)) }
