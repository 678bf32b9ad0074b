// Package audit writes ZooKeeper's audit log. It has one line for the result of every write
// (docs/protocol/administration.md#audit-log). zebu adds lines for the AdminServer and the etcd API
// (docs/reference/audit.md).
package audit

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/internal/text/terminal"
	"zebu/proto"
)

// Operation is the name of an operation in the log.
type Operation string

// Operations.
const (
	ServerStart Operation = "serverStart"
	ServerStop  Operation = "serverStop"
	Create      Operation = "create"
	Delete      Operation = "delete"
	SetData     Operation = "setData"
	SetACL      Operation = "setAcl"
	// Only for a failed multi; each operation of a successful one has its own line.
	Multi             Operation = "multiOperation"
	Reconfig          Operation = "reconfig"
	EphemeralDeletion Operation = "ephemeralZNodeDeletionOnSessionCloseOrExpire"
)

// Operations of the AdminServer. Those of the etcd API are in package gateway.
const (
	Snapshot    Operation = "snapshot"
	Restore     Operation = "restore"
	Backup      Operation = "backup"
	SetLogLevel Operation = "setLogLevel"
	Shed        Operation = "shedConnections"
	MoveLeader  Operation = "moveLeader"
	ListOrders  Operation = "listOrders" // only for a refused call
	Profile     Operation = "profile"
	Console     Operation = "console" // only for a refused call; changes have their own lines
)

// Result is the result of an operation.
type Result string

// Results.
const (
	Success Result = "success"
	Failure Result = "failure"
	Invoked Result = "invoked" // only for ServerStop
	Unknown Result = "unknown" // an etcd request has timed out, and may still take effect
)

// Event is one line of the log. Empty fields are left out.
type Event struct {
	Session proto.SessionID // 0 for none
	// User has the authenticated names of the connection, separated by commas. For the server's own
	// operations it is the user that runs the server.
	User      string
	IP        string // address of the client
	Operation Operation
	Path      string
	// NodeType is the name of the create mode in lower case. [NodeType] returns it.
	NodeType string
	ACL      []proto.ACL // the new ACL, for SetACL
	// Key and RangeEnd are an etcd key or range. Target is any other object of the operation.
	Key, RangeEnd, Target string
	Result                Result
}

// NodeType returns the log's name for a create mode, such as "persistent_sequential_with_ttl". It
// returns "" for an unknown mode.
func NodeType(flags int32) string {
	if flags < 0 || int(flags) >= len(nodeTypes) {
		return ""
	}
	return nodeTypes[flags]
}

var nodeTypes = [...]string{
	"persistent", "ephemeral", "persistent_sequential", "ephemeral_sequential", "container",
	"persistent_with_ttl", "persistent_sequential_with_ttl",
}

// Logger writes events. A nil Logger writes nothing. Its methods may be called concurrently.
type Logger struct {
	log  *zap.Logger
	bufs sync.Pool // holds *bytes.Buffer

	file    *file       // nil if events go to log
	failing atomic.Bool // the last write to the file has failed

	mu       sync.Mutex
	writers  int       // calls of Log that have not returned
	progress time.Time // when the last of them returned, or the first one began
}

// Blocked returns how long calls of Log have been waiting without any of them returning.
func (l *Logger) Blocked() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writers == 0 {
		return 0
	}
	return time.Since(l.progress)
}

func (l *Logger) addWriters(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writers == 0 || n < 0 {
		l.progress = time.Now()
	}
	l.writers += n
}

// New returns a logger that writes to l. Like ZooKeeper, it logs failures at level error, and
// everything else at level info. The level of l hides none of them.
func New(l *zap.Logger) *Logger {
	return &Logger{
		log:  l.WithOptions(zap.WrapCore(auditCore)),
		bufs: sync.Pool{New: func() any { return new(bytes.Buffer) }},
	}
}

// Enabled reports whether events are written. Callers can avoid the work of creating an event if it
// returns false.
func (l *Logger) Enabled() bool { return l != nil }

// Log writes an event.
func (l *Logger) Log(e Event) {
	if l == nil {
		return
	}
	l.addWriters(1)
	defer l.addWriters(-1)
	b := l.bufs.Get().(*bytes.Buffer)
	b.Reset()
	e.append(b)
	text := b.String()
	l.bufs.Put(b)
	level := zap.InfoLevel
	if e.Result == Failure {
		level = zap.ErrorLevel
	}
	if l.file == nil {
		l.log.Log(level, text)
		return
	}
	err := l.file.write(level.CapitalString(), text)
	failedBefore := l.failing.Swap(err != nil)
	if err != nil && !failedBefore {
		l.log.Error("cannot write the audit file; its lines go to this log meanwhile",
			zap.Error(err))
	}
	if err != nil {
		l.log.Error(text)
	}
}

// UseFile makes the logger write to a file, and checks that the file can be opened. It must be
// called before Log. Events that cannot be written to the file go to the log.
func (l *Logger) UseFile(o FileOptions) error {
	f := &file{FileOptions: o}
	if err := f.open(); err != nil {
		return err
	}
	l.file = f
	return f.close()
}

// Close closes the file, if there is one.
func (l *Logger) Close() {
	if l == nil || l.file == nil {
		return
	}
	l.file.mu.Lock()
	defer l.file.mu.Unlock()
	if err := l.file.close(); err != nil {
		l.log.Error("cannot close the audit file", zap.Error(err))
	}
}

// String returns the line, without a newline.
func (e Event) String() string {
	var b bytes.Buffer
	e.append(&b)
	return b.String()
}

func (e *Event) append(b *bytes.Buffer) {
	// Clients choose values such as paths and user names. Escape them, so that they cannot imitate
	// other fields or lines, or control a terminal.
	field := func(name, value string) {
		if value == "" {
			return
		}
		if b.Len() > 0 {
			b.WriteByte('\t')
		}
		b.WriteString(name)
		b.WriteByte('=')
		b.WriteString(terminal.Line(value))
	}
	if e.Session != 0 {
		field("session", e.Session.String())
	}
	user := e.User
	if e.Session == 0 { // the names of a session are limited, and logged as in ZooKeeper
		user = shorten(user)
	}
	field("user", user)
	field("ip", e.IP)
	field("operation", string(e.Operation))
	field("znode", e.Path)
	field("znode_type", e.NodeType)
	field("acl", aclText(e.ACL))
	field("key", shorten(e.Key))
	field("range_end", shorten(e.RangeEnd))
	field("target", shorten(e.Target))
	field("result", string(e.Result))
}

// maxValue limits the length of a value that a caller without credentials can choose. Otherwise a
// few refused requests could push all other lines out of the files.
const maxValue = 512

func shorten(value string) string {
	if len(value) <= maxValue {
		return value
	}
	return fmt.Sprintf("%s... (%d bytes)", value[:maxValue], len(value))
}

// permLetters has the permissions in ZooKeeper's order.
var permLetters = [...]struct {
	perm   int32
	letter byte
}{
	{proto.PermCreate, 'c'},
	{proto.PermDelete, 'd'},
	{proto.PermRead, 'r'},
	{proto.PermWrite, 'w'},
	{proto.PermAdmin, 'a'},
}

// aclText returns scheme:id:permissions for each entry, without separators, as ZooKeeper does.
func aclText(acl []proto.ACL) string {
	var b strings.Builder
	for _, a := range acl {
		b.WriteString(a.ID.Scheme + ":" + maskID(a.ID) + ":")
		for _, p := range permLetters {
			if a.Perms&p.perm != 0 {
				b.WriteByte(p.letter)
			}
		}
	}
	return b.String()
}

// maskID returns the id of an ACL entry with an x in place of its secret, as getACL does. The hash
// in a digest id has no salt, and so allows guessing the password. Servers ignore the id of the
// scheme auth, but users often write USER:PASSWORD there.
func maskID(id proto.ID) string {
	user, _, hasColon := strings.Cut(id.ID, ":")
	switch {
	case id.Scheme == "digest":
		return UserName(id) + ":x"
	case id.Scheme == "auth" && hasColon:
		return user + ":x"
	}
	return id.ID
}
