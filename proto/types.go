package proto

import (
	"fmt"
	"strconv"
)

// Zxid is a ZooKeeper transaction id. The high 32 bits are the epoch, and the low 32 bits are a
// counter.
type Zxid int64

// MakeZxid returns the zxid with this epoch and counter.
func MakeZxid(e Epoch, counter uint32) Zxid { return Zxid(int64(e)<<32 | int64(counter)) }

// Epoch returns the epoch in which z was proposed.
func (z Zxid) Epoch() Epoch { return Epoch(int64(z) >> 32) }

// Counter returns the position of z within its epoch.
func (z Zxid) Counter() uint32 { return uint32(z) }

// String returns z in hexadecimal, as ZooKeeper's tools print it.
func (z Zxid) String() string { return "0x" + strconv.FormatUint(uint64(z), 16) }

// Epoch is the number of a leader's term (epoch e in the ZAB paper). Files and packets that contain
// only the epoch use 64 bits, but a [Zxid] has only 32 bits for it.
type Epoch int64

// ServerID is a server's myid. ZooKeeper's source code calls it "sid".
type ServerID int64

// SessionID identifies a client session. The highest byte is the id of the server that created it.
type SessionID int64

// String returns the id as ZooKeeper's tools print it.
func (s SessionID) String() string { return "0x" + strconv.FormatUint(uint64(s), 16) }

// Millis is a time or a duration in milliseconds. Times in transactions and stats count from the
// Unix epoch. Times for expiry come from a monotonic clock.
type Millis int64

// Reserved nodes (docs/protocol/client.md#reserved-nodes). They are outside any chroot.
const (
	SystemPath = "/zookeeper"
	QuotaPath  = "/zookeeper/quota"
	ConfigPath = "/zookeeper/config" // each reconfiguration writes the new configuration to it
)

// Special ephemeral owners (docs/protocol/client.md#node-types). The owner of an ephemeral node is
// its session, and that of a persistent node is 0. The owner of a container is ContainerOwner, and
// that of a TTL node is TTLOwnerPrefix | ttl.
const (
	ContainerOwner SessionID = -1 << 63
	TTLOwnerPrefix SessionID = -1 << 56 // 0xFF00000000000000
	MaxTTL         int64     = 1<<40 - 1
)

// Permissions of an [ACL].
const (
	PermRead   int32 = 1
	PermWrite  int32 = 2
	PermCreate int32 = 4
	PermDelete int32 = 8
	PermAdmin  int32 = 16
	PermAll    int32 = 31
)

// CreateMode is the flags field of create requests.
type CreateMode int32

// Create modes.
const (
	Persistent           CreateMode = 0
	Ephemeral            CreateMode = 1
	PersistentSequential CreateMode = 2
	EphemeralSequential  CreateMode = 3
	Container            CreateMode = 4
	PersistentTTL        CreateMode = 5
	SequentialTTL        CreateMode = 6
)

// Valid reports whether m is a mode of ZooKeeper.
func (m CreateMode) Valid() bool { return m >= Persistent && m <= SequentialTTL }

// Ephemeral reports whether the node is deleted when its session ends.
func (m CreateMode) Ephemeral() bool { return m == Ephemeral || m == EphemeralSequential }

// Sequential reports whether a number from the parent's counter is appended to the name.
func (m CreateMode) Sequential() bool {
	return m == PersistentSequential || m == EphemeralSequential || m == SequentialTTL
}

// TTL reports whether the node is a TTL node.
func (m CreateMode) TTL() bool { return m == PersistentTTL || m == SequentialTTL }

// EventType is the type of a watch event (docs/protocol/watches.md#events).
type EventType int32

// Event types that a server sends.
const (
	EventNodeCreated         EventType = 1
	EventNodeDeleted         EventType = 2
	EventNodeDataChanged     EventType = 3
	EventNodeChildrenChanged EventType = 4
)

// StateSyncConnected is the keeper state in all watch events.
const StateSyncConnected int32 = 3

// Modes of addWatch.
const (
	AddWatchPersistent int32 = 0
	AddWatchRecursive  int32 = 1
)

// WatcherType selects watches in checkWatches and removeWatches.
type WatcherType int32

// Watcher types. The last two exist since ZooKeeper 3.9.
const (
	WatcherChildren            WatcherType = 1
	WatcherData                WatcherType = 2
	WatcherAny                 WatcherType = 3
	WatcherPersistent          WatcherType = 4
	WatcherPersistentRecursive WatcherType = 5
)

// Special request ids (xids) in headers.
const (
	XidWatcherEvent int32 = -1
	XidPing         int32 = -2
	XidAuth         int32 = -4
	XidSetWatches   int32 = -8
)

// Magic numbers of files and records (docs/protocol/files.md).
const (
	TxnLogMagic   int32 = 0x5a4b4c47 // "ZKLG"
	SnapshotMagic int32 = 0x5a4b534e // "ZKSN"
	TxnEOR        byte  = 0x42       // 'B', follows each transaction in a log
)

// DigestVersion is the version of the tree digest, which is that of ZooKeeper 3.6 to 3.9.
const DigestVersion int32 = 2

// OpCode is the type field of a request header, and of a transaction header.
type OpCode int32

// Operation codes.
const (
	OpNotification         OpCode = 0
	OpCreate               OpCode = 1
	OpDelete               OpCode = 2
	OpExists               OpCode = 3
	OpGetData              OpCode = 4
	OpSetData              OpCode = 5
	OpGetACL               OpCode = 6
	OpSetACL               OpCode = 7
	OpGetChildren          OpCode = 8
	OpSync                 OpCode = 9
	OpPing                 OpCode = 11
	OpGetChildren2         OpCode = 12
	OpCheck                OpCode = 13 // only in a multi
	OpMulti                OpCode = 14
	OpCreate2              OpCode = 15
	OpReconfig             OpCode = 16
	OpCheckWatches         OpCode = 17
	OpRemoveWatches        OpCode = 18
	OpCreateContainer      OpCode = 19
	OpDeleteContainer      OpCode = 20 // only from servers, not from clients
	OpCreateTTL            OpCode = 21
	OpMultiRead            OpCode = 22
	OpAuth                 OpCode = 100
	OpSetWatches           OpCode = 101
	OpSASL                 OpCode = 102
	OpGetEphemerals        OpCode = 103
	OpGetAllChildrenNumber OpCode = 104
	OpSetWatches2          OpCode = 105
	OpAddWatch             OpCode = 106
	OpWhoAmI               OpCode = 107
	OpCreateSession        OpCode = -10
	OpCloseSession         OpCode = -11
	OpError                OpCode = -1 // only in transactions

	// OpEtcd ("etcd") is the type of a transaction of the etcd API, and of such a request that a
	// learner forwards. The body is a buffer with a record of package mvcc. Clients cannot send
	// this type. ZooKeeper fails when it finds the type in its log, so it must never receive such a
	// transaction.
	OpEtcd OpCode = 0x65746364
)

var opNames = map[OpCode]string{
	OpNotification:         "notification",
	OpCreate:               "create",
	OpDelete:               "delete",
	OpExists:               "exists",
	OpGetData:              "getData",
	OpSetData:              "setData",
	OpGetACL:               "getACL",
	OpSetACL:               "setACL",
	OpGetChildren:          "getChildren",
	OpSync:                 "sync",
	OpPing:                 "ping",
	OpGetChildren2:         "getChildren2",
	OpCheck:                "check",
	OpMulti:                "multi",
	OpCreate2:              "create2",
	OpReconfig:             "reconfig",
	OpCheckWatches:         "checkWatches",
	OpRemoveWatches:        "removeWatches",
	OpCreateContainer:      "createContainer",
	OpDeleteContainer:      "deleteContainer",
	OpCreateTTL:            "createTTL",
	OpMultiRead:            "multiRead",
	OpAuth:                 "auth",
	OpSetWatches:           "setWatches",
	OpSASL:                 "sasl",
	OpGetEphemerals:        "getEphemerals",
	OpGetAllChildrenNumber: "getAllChildrenNumber",
	OpSetWatches2:          "setWatches2",
	OpAddWatch:             "addWatch",
	OpWhoAmI:               "whoAmI",
	OpCreateSession:        "createSession",
	OpCloseSession:         "closeSession",
	OpError:                "error",
	OpEtcd:                 "etcd",
}

// String returns the operation's name in ZooKeeper's documentation.
func (o OpCode) String() string {
	if s, ok := opNames[o]; ok {
		return s
	}
	if o.IsKeeper() {
		return keeperOps[o-OpFilteredList].name
	}
	return fmt.Sprintf("op(%d)", int32(o))
}
