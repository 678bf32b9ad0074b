package lab

// Protocol is a consensus protocol: the adapter between the simulation and an implementation.
type Protocol interface {
	// Name returns the name for the flag --protocols.
	Name() string
	// Boot creates the process of a server that starts. s.Stored is what earlier processes have
	// stored on the disk.
	Boot(s *Server) Node
	// Reads returns the protocol's own name for a [Strategy].
	Reads(Strategy) string
	// Linearizable reports whether reads with a strategy can never miss an acknowledged write,
	// whatever clocks and networks do.
	Linearizable(Strategy) bool
}

// Node is the process of a server. Its methods are called one at a time, and never from within a
// method of [Server].
type Node interface {
	// Start is called first.
	Start()
	// Recv handles a message that another node has sent with [Server.Send].
	Recv(from int, m *Message)
	// PeerUp reports that another server can be reached, for the first time or again. Earlier
	// messages to it may be lost. PeerDown reports that it refuses connections, because its machine
	// runs without the process.
	PeerUp(id int)
	PeerDown(id int)
	// PeerLost reports that messages to a server do not arrive. The reason is unknown.
	PeerLost(id int)
	// Write handles a write of a client. The node calls [Server.Answer] when it has applied the
	// command, or [Server.Refuse].
	Write(c *Command)
	// Read handles a read of a client. The node calls [Server.AnswerRead] or [Server.Refuse].
	Read(c *Command, how Strategy)
	// Change sets the voters of the ensemble, if this server leads.
	Change(voters []int)
	// State returns a description of the process.
	State() State
}

// Linked is a node that also uses connections, which it opens and closes itself.
type Linked interface {
	Node
	// Accepts reports whether the server accepts connections now.
	Accepts() bool
	// Linked is called when a connection that this node has requested is open, and LinkFailed when
	// it could not be opened.
	Linked(l *Link)
	LinkFailed(to int)
	// LinkRecv handles a message from a connection, and LinkClosed its end.
	LinkRecv(l *Link, m *Message)
	LinkClosed(l *Link)
}

// Message is a message between servers.
type Message struct {
	Name  string // its type, in the protocol's own words
	Epoch int64
	Index int64 // -1 for none
	Bytes int   // size on the wire, with the protocol's own headers
	Note  string
	Body  any
	// Sent, if set, is called at the sender when the message has arrived or is lost.
	Sent func(arrived bool)

	id        int64
	corrupted bool // a Byzantine server has changed it
}

// Strategy is a way to read.
type Strategy string

// Strategies of reads. [Protocol.Reads] returns the protocol's own names.
const (
	ReadLocal Strategy = "local" // the state of the server that the client has asked
	// The leader answers, or confirms the state, without asking other servers: ZAB's sync, Raft's
	// lease.
	ReadLeader Strategy = "leader"
	// The leader first asks a quorum whether it still leads: ZAB's quorum sync, Raft's ReadIndex.
	ReadQuorum Strategy = "quorum"
)

var strategies = []Strategy{ReadLocal, ReadLeader, ReadQuorum}

// State describes a server.
type State struct {
	ID       int    `json:"id"`
	Up       bool   `json:"up"`
	Role     string `json:"role"`   // as in events of kind [Role]
	Phase    string `json:"phase"`  // phase of the role, if the protocol has a name for it
	Leader   int    `json:"leader"` // known leader, or 0
	Serving  bool   `json:"serving"`
	Epoch    int64  `json:"epoch"`    // epoch or term
	Accepted int64  `json:"accepted"` // ZAB's acceptedEpoch; the term
	// The candidate that the server votes for, or has voted for in this term.
	Vote      int   `json:"vote"`
	Round     int64 `json:"round"`     // ZAB's round of election; the term
	Committed int64 `json:"committed"` // index of the last entry known to be committed, or -1
	CommitIn  int64 `json:"commitIn"`  // epoch of that entry
	Applied   int   `json:"applied"`   // number of entries applied
	// Log is the end of the log, oldest entry first. Skipped is the number of entries before it.
	Log       []LogEntry     `json:"log"`
	Skipped   int            `json:"skipped"`
	Voters    []int          `json:"voters"`
	Byzantine ByzantineFault `json:"byzantine,omitempty"`
}

// LogEntry is an entry of a server's log.
type LogEntry struct {
	Epoch     int64 `json:"epoch"`
	Index     int64 `json:"index"`
	Command   int   `json:"command"` // 0 for an entry of the protocol itself, -1 if forged
	Durable   bool  `json:"durable"`
	Committed bool  `json:"committed"` // as far as the server knows
}

// maxStateEntries is the number of log entries in a [State].
const maxStateEntries = 12
