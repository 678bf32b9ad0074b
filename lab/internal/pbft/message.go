package pbft

import "crypto/sha256"

// View is the number of a view. The primary of view 1 is replica 1.
type View int64

// Seq is a sequence number, from 1.
type Seq int64

// Digest identifies a request.
type Digest int

// Null is the digest of the null request, which fills a gap and changes nothing.
const Null Digest = 0

// Type is the type of a message.
type Type string

// Types of messages. The last two are not in the paper.
const (
	Request    Type = "REQUEST"
	PrePrepare Type = "PRE-PREPARE"
	Prepare    Type = "PREPARE"
	Commit     Type = "COMMIT"
	Checkpoint Type = "CHECKPOINT"
	ViewChange Type = "VIEW-CHANGE"
	NewView    Type = "NEW-VIEW"
	Status     Type = "STATUS" // how far the sender has come
	State      Type = "STATE"  // the proof of a stable checkpoint, and its state if needed
)

// Message is a signed message. It must not be changed after it was sent.
type Message struct {
	Type    Type
	View    View   // v
	Seq     Seq    // n
	Digest  Digest // d
	Replica int    // i

	Signer       int  // the replica whose key has signed the message; valid if it is Replica
	ClientSigned bool // REQUEST and PRE-PREPARE: the request has a client's signature

	StateDigest [sha256.Size]byte // CHECKPOINT: the digest of the state
	C           []*Message        // VIEW-CHANGE and STATE: the proof of checkpoint Seq
	P           []*Certificate    // VIEW-CHANGE: the requests that have prepared
	V           []*Message        // NEW-VIEW: the VIEW-CHANGE messages
	O           []*Message        // NEW-VIEW: the PRE-PREPARE messages
	Progress    Progress          // STATUS: how far the sender is
	Executed    []Digest          // STATE: all requests up to Seq
}

// Certificate proves that a request has prepared. The paper calls it Pm.
type Certificate struct {
	PrePrepare *Message
	Prepares   []*Message
}

// Envelope is a message with its receiver. A replica also sends to itself. So its own vote counts
// only when it is on disk.
type Envelope struct {
	To      int
	Message *Message
}

// Record is a change of what a replica keeps on its disk. One field is set.
type Record struct {
	PrePrepare *Message
	Prepared   *Certificate
	ViewChange *Message
	NewView    *Message
	Stable     []*Message // the proof of a checkpoint
	Executed   []Digest   // the state at a checkpoint
}

// Ready is what the caller must do.
type Ready struct {
	Records  []Record
	Messages []Envelope // to send when Records and all earlier records are on disk
	Rejected []Rejection
}

// Rejection is a message that no correct replica would have sent.
type Rejection struct {
	Message *Message
	Reason  string
}
