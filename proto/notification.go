package proto

import (
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
)

// PeerState is the state of a server in a [Notification] (docs/protocol/election.md#notifications).
type PeerState int32

// States of a server.
const (
	Looking   PeerState = 0 // in an election
	Following PeerState = 1
	Leading   PeerState = 2
	Observing PeerState = 3
)

// String returns ZooKeeper's name for the state.
func (s PeerState) String() string {
	switch s {
	case Looking:
		return "LOOKING"
	case Following:
		return "FOLLOWING"
	case Leading:
		return "LEADING"
	case Observing:
		return "OBSERVING"
	}
	return fmt.Sprintf("state(%d)", int32(s))
}

// Round numbers elections. A server increments it for each election, and adopts the higher round of
// another server. It is the logical clock of fast leader election, which ZooKeeper's source code
// calls "electionEpoch". It is not related to [Epoch].
type Round int64

// NoServer is the vote of a server that cannot be elected itself and does not know a candidate yet.
const NoServer ServerID = math.MinInt64

// Limits of the election port (docs/protocol/election.md#connections and
// docs/protocol/election.md#notifications).
const (
	// MaxNotification is the maximum length of a message, in bytes.
	MaxNotification = 512 << 10
	// NotificationVersion is the version that all releases since 3.5 send.
	NotificationVersion int32 = 2

	maxHelloAddrs = 2048
)

// Sizes of a notification in its different versions, in bytes.
const (
	notificationNoEpoch   = 28 // before ZooKeeper 3.4
	notificationNoVersion = 40 // 3.4; the last four bytes are ignored
	notificationHeader    = 44 // version 2 without the configuration
)

var errNotification = errors.New("notification: wrong size")

// Notification is a message between servers on the election port. It contains the sender's vote and
// state and, since version 2, its committed configuration
// (docs/protocol/election.md#notifications).
type Notification struct {
	State     PeerState
	Leader    ServerID // the server that the sender votes for or follows
	Zxid      Zxid     // last zxid of Leader at the time of the election
	Round     Round    // the sender's round
	PeerEpoch Epoch    // currentEpoch of Leader
	// Version is 2 if the message contains a configuration, 1 if it contains only the version, and
	// 0 if it contains neither.
	Version int32
	// Config is the text of the configuration
	// (docs/protocol/reconfiguration.md#configuration-text). It must contain a participant, because
	// otherwise the election of an Apache ZooKeeper server that receives it fails.
	Config string
	// History follows ZooKeeper's fields. Only zebu servers that have a history send it.
	History SenderHistory
	// Heartbeats says that the sender exchanges a [Heartbeat] with servers that say so too. It
	// follows History.
	Heartbeats bool
	// Recovery comes last. ZooKeeper does not send it.
	Recovery SenderRecovery
}

// SenderHistory describes the history of the sender of a [Notification].
type SenderHistory struct {
	Exists  bool // false if the notification does not have these fields
	Serving bool // the sender serves clients with this history
	Origin  Zxid // identifies the state with which the history began; 0 if it began empty
	// Voters lists the voters of the last ensemble in which the sender has served: their ids,
	// separated by spaces. It is "" if they are unknown, or "no commit in epoch N".
	Voters string
}

func (h *SenderHistory) append(b []byte) []byte {
	if !h.Exists {
		return b
	}
	b = AppendBool(AppendInt32(b, extensionMagic), h.Serving)
	return AppendStr(AppendInt64(b, int64(h.Origin)), h.Voters)
}

// decodeSenderHistory returns the zero value for bytes that zebu has not written. rest is what
// follows the history.
func decodeSenderHistory(b []byte) (h SenderHistory, rest []byte) {
	d := NewDecoder(b)
	h = SenderHistory{
		Exists:  d.Int32() == extensionMagic,
		Serving: d.Bool(),
		Origin:  Zxid(d.Int64()),
		Voters:  d.Str(),
	}
	if !h.Exists || d.Err() != nil {
		return SenderHistory{}, b
	}
	return h, d.Rest()
}

// Append appends n in version 2. It ignores n.Version.
func (n *Notification) Append(b []byte) []byte {
	b = AppendInt32(b, int32(n.State))
	b = AppendInt64(b, int64(n.Leader))
	b = AppendInt64(b, int64(n.Zxid))
	b = AppendInt64(b, int64(n.Round))
	b = AppendInt64(b, int64(n.PeerEpoch))
	b = AppendInt32(b, NotificationVersion)
	b = n.History.append(AppendStr(b, n.Config))
	if n.Heartbeats {
		b = AppendInt32(b, heartbeatMagic)
	}
	return n.Recovery.append(b)
}

// Decode decodes a message in any version that ZooKeeper 3.9 supports. As in ZooKeeper, it ignores
// additional bytes at the end, and a message of 40 bytes has version 0 even if its last four bytes
// are 1. The result does not alias b.
func (n *Notification) Decode(b []byte) error {
	*n = Notification{}
	if len(b) < notificationNoEpoch {
		return errNotification
	}
	d := NewDecoder(b)
	n.State = PeerState(d.Int32())
	n.Leader = ServerID(d.Int64())
	n.Zxid = Zxid(d.Int64())
	n.Round = Round(d.Int64())
	if n.State < Looking || n.State > Observing {
		return fmt.Errorf("notification: unknown %v", n.State)
	}
	if len(b) == notificationNoEpoch {
		n.PeerEpoch = n.Zxid.Epoch()
		return nil
	}
	n.PeerEpoch = Epoch(d.Int64())
	if len(b) == notificationNoVersion {
		return nil
	}
	n.Version = d.Int32()
	if n.Version >= NotificationVersion {
		size := d.Int32()
		if size < 0 {
			return ErrLength
		}
		n.Config = string(d.take(int(size)))
	}
	if err := d.Err(); err != nil {
		return fmt.Errorf("notification of %d bytes: %w", len(b), err)
	}
	if n.Version >= NotificationVersion {
		history, rest := decodeSenderHistory(d.Rest())
		n.History, n.Heartbeats = history, IsHeartbeat(rest)
		if n.Heartbeats {
			rest = rest[4:]
		}
		n.Recovery = decodeSenderRecovery(rest)
	}
	return nil
}

// HostPort is an address in a configuration or a message: a host name or IP address, and a port.
type HostPort struct {
	Host string
	Port int
}

// String returns host:port. An IPv6 address is in brackets.
func (hp HostPort) String() string { return net.JoinHostPort(hp.Host, strconv.Itoa(hp.Port)) }

// ParseHostPort parses the format of [HostPort.String].
func ParseHostPort(s string) (HostPort, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return HostPort{},
			fmt.Errorf("address %q: expected host:port, an IPv6 address in brackets", s)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return HostPort{}, fmt.Errorf("address %q: expected a port from 0 to 65535", s)
	}
	return HostPort{Host: host, Port: int(n)}, nil
}

// Versions of an [ElectionHello], which are its first number.
const (
	helloV1 int64 = -65536
	helloV2 int64 = -65535
)

// AnonymousObserver is the id with which an observer asks the accepting server for an unused id.
// The assigned id is negative.
const AnonymousObserver ServerID = math.MaxInt64

// ElectionHello is the first message on a connection to an election port. Only the server that
// opens the connection sends it (docs/protocol/election.md#connections).
type ElectionHello struct {
	ID ServerID
	// Addrs are the sender's election addresses. There can be several only with MultiAddress. Old
	// releases send only their id and no address. Other servers cannot connect to a wildcard
	// address.
	Addrs []HostPort
	// MultiAddress (multiAddress.enabled) selects version 2, which ZooKeeper does not support
	// before 3.6.
	MultiAddress bool
}

// Append appends h in version 1 or 2.
func (h *ElectionHello) Append(b []byte) []byte {
	version := helloV1
	if h.MultiAddress {
		version = helloV2
	}
	b = AppendInt64(b, version)
	b = AppendInt64(b, int64(h.ID))
	at := len(b)
	b = AppendInt32(b, 0)
	for i, a := range h.Addrs {
		if i > 0 {
			b = append(b, '|')
		}
		b = append(b, a.String()...)
	}
	PutInt32(b[at:], int32(len(b)-at-4))
	return b
}

// ElectionHelloSize returns how many bytes [ElectionHello.Decode] needs. prefix contains the bytes
// read so far. The caller reads up to the returned size and calls ElectionHelloSize again, until it
// has as many bytes as the result.
func ElectionHelloSize(prefix []byte) (int, error) {
	d := NewDecoder(prefix)
	first := d.Int64()
	if d.Err() != nil {
		return 8, nil
	}
	if first >= 0 {
		return 8, nil
	}
	if first != helloV1 && first != helloV2 {
		return 0, fmt.Errorf("election hello: unknown version %d", first)
	}
	d.Int64()
	size := d.Int32()
	if d.Err() != nil {
		return 20, nil
	}
	if size <= 0 || size > maxHelloAddrs {
		return 0, fmt.Errorf("election hello: %d bytes of addresses: %w", size, ErrLength)
	}
	return 20 + int(size), nil
}

// Decode decodes a message whose size must be that returned by [ElectionHelloSize]. The result does
// not alias b.
func (h *ElectionHello) Decode(b []byte) error {
	*h = ElectionHello{}
	size, err := ElectionHelloSize(b)
	if err != nil {
		return err
	}
	if len(b) != size {
		return fmt.Errorf("election hello of %d bytes, expected %d: %w", len(b), size, ErrShort)
	}
	d := NewDecoder(b)
	first := d.Int64()
	if first >= 0 {
		h.ID = ServerID(first)
		return nil
	}
	h.MultiAddress = first == helloV2
	h.ID = ServerID(d.Int64())
	for s := range strings.SplitSeq(string(d.Buf()), "|") {
		a, err := ParseHostPort(s)
		if err != nil {
			return fmt.Errorf("election hello of server %d: %w", h.ID, err)
		}
		h.Addrs = append(h.Addrs, a)
	}
	return d.Err()
}
