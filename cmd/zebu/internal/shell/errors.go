package shell

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"zebu/internal/client"
	"zebu/internal/security/certs"
	"zebu/proto"
)

// Exit codes of `zebu cli`. With [Options.Compat] there are only the codes of zkCli: 0, 1 for all
// failures, [ExitUnknown] and [ExitInterrupt].
const (
	ExitNo         = 1 // diff found differences, or find or grep found nothing
	ExitUsage      = 2 // wrong command line, flag or path
	ExitNoNode     = 3 // the node does not exist
	ExitConflict   = 4 // the node exists already, has children, or has another version
	ExitPermission = 5 // forbidden by an ACL, authentication or a quota
	// ExitConnection means that no server could be reached, or that the connection or the session
	// was lost. A write may have been executed.
	ExitConnection = 6
	ExitFailed     = 7   // any other error
	ExitUnknown    = 127 // no such command
	ExitInterrupt  = 130 // Ctrl-C
)

// usageError reports a wrong command line.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

type unknownCommand struct{ name string }

func (e *unknownCommand) Error() string { return "Command not found: " + e.name }

// nodeError is the error of an operation on the node path.
type nodeError struct {
	path string
	err  error
}

func (e *nodeError) Error() string { return messageOf(e.err, e.path) }
func (e *nodeError) Unwrap() error { return e.err }

// hintedError is an error with a hint of its own.
type hintedError struct {
	error
	hint string
}

func (e *hintedError) Unwrap() error { return e.error }

// isLost reports whether the connection broke after a request had been sent.
func isLost(err error) bool {
	var lost *client.ConnectionError
	return errors.As(err, &lost) && lost.Lost
}

// smallRequest is a size in bytes that the jute.maxbuffer of every server in use allows.
const smallRequest = 1 << 10

// withSizeHint adds a hint to the error of a write with size bytes of data. A server refuses a
// request that is too large only by closing the connection.
func withSizeHint(err error, size int) error {
	if !isLost(err) || size <= smallRequest {
		return err
	}
	return &hintedError{err, fmt.Sprintf("The data has %d bytes. A server closes the connection "+
		"if a request is larger than its jute.maxbuffer, by default 1 MiB. Otherwise the write "+
		"may have been executed: check before retrying.", size)}
}

// withPath adds the path of the node to an error, unless the error has one already.
func withPath(path string, err error) error {
	var already *nodeError
	if err == nil || errors.As(err, &already) {
		return err
	}
	return &nodeError{path, err}
}

var (
	// errExitNo ends a command with [ExitNo], without a message.
	errExitNo = errors.New("no")
	// errNotConnected is returned by commands that run after close.
	errNotConnected = errors.New("not connected")
)

// messages are zkCli's own messages for error codes. The path follows the message.
var messages = map[proto.ErrCode]string{
	proto.ErrNoNode:                  "Node does not exist: ",
	proto.ErrNoChildrenForEphemerals: "Ephemerals cannot have children: ",
	proto.ErrNodeExists:              "Node already exists: ",
	proto.ErrNotEmpty:                "Node not empty: ",
	proto.ErrNotReadOnly:             "Not a read-only call: ",
	proto.ErrInvalidACL:              "Acl is not valid : ",
	proto.ErrNoAuth:                  "Insufficient permission : ",
	proto.ErrBadArguments:            "Arguments are not valid : ",
	proto.ErrBadVersion:              "version No is not valid : ",
	proto.ErrQuotaExceeded:           "Quota has exceeded : ",
}

func messageOf(err error, path string) string {
	var code proto.ErrCode
	var lost *client.ConnectionError
	var noNode *noSuchNode
	switch {
	case errors.As(err, &noNode):
		return noNode.text
	case errors.As(err, &lost):
		return fmt.Sprintf("KeeperErrorCode = ConnectionLoss for %s (%v)", path, lost)
	case errors.As(err, new(*client.LoginError)):
		return fmt.Sprintf("KeeperErrorCode = AuthFailed for %s (%v)", path, err)
	case !errors.As(err, &code):
		return err.Error()
	case code == proto.ErrReconfigInProgress:
		return "Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)"
	case code == proto.ErrNewConfigNoQuorum:
		return "The servers that are in sync with the leader are not a quorum of the new " +
			"configuration. Start the new servers, wait until they are in sync, and try again."
	}
	if m, ok := messages[code]; ok {
		return m + path
	}
	name, ok := codeNames[code]
	if !ok {
		name = strings.TrimPrefix(code.Error(), "zookeeper: ")
	}
	if path == "" {
		return "KeeperErrorCode = " + name
	}
	return "KeeperErrorCode = " + name + " for " + path
}

// codeNames are the names that zkCli prints for error codes without a message of their own.
var codeNames = map[proto.ErrCode]string{
	proto.ErrSystemError:              "SystemError",
	proto.ErrRuntimeInconsistency:     "RuntimeInconsistency",
	proto.ErrDataInconsistency:        "DataInconsistency",
	proto.ErrMarshalling:              "MarshallingError",
	proto.ErrUnimplemented:            "Unimplemented",
	proto.ErrOperationTimeout:         "OperationTimeout",
	proto.ErrAPIError:                 "APIError",
	proto.ErrSessionExpired:           "Session expired",
	proto.ErrInvalidCallback:          "Invalid callback",
	proto.ErrAuthFailed:               "AuthFailed",
	proto.ErrSessionMoved:             "Session moved",
	proto.ErrEphemeralOnLocalSession:  "Ephemeral node on local session",
	proto.ErrNoWatcher:                "No such watcher",
	proto.ErrReconfigDisabled:         "Reconfig is disabled",
	proto.ErrThrottledOp:              "Op throttled due to high load",
	proto.ErrSessionClosedRequireSASL: "Session closed because client failed to authenticate",
}

// failure describes an error. The text output has only Message and Hint.
type failure struct {
	Code    string `json:"code,omitempty"` // ZooKeeper's name for the error code, if there is one
	Path    string `json:"path,omitempty"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
}

const saslHint = "A SASL identity needs a JAAS file in CLIENT_JVMFLAGS; see " +
	"docs/reference/shell.md#sasl."

const loginHint = "For SASL credentials, see docs/reference/shell.md#sasl."

// hints say how to solve an error. %s stands for the path.
var hints = map[proto.ErrCode]string{
	proto.ErrNotEmpty:   "Use deleteall %s to delete it with all nodes below it.",
	proto.ErrNodeExists: "Use set %s DATA to change it.",
	proto.ErrBadVersion: "It has been changed. Use stat %s to see its version.",
	proto.ErrAPIError: "This client may have exceeded a rate limit. See zebu limit list and " +
		"zebu events.",
	proto.ErrNoAuth: "Use getAcl %s to see who has access, and whoami to see your identities. " +
		"A digest identity needs addauth SCHEME CREDENTIALS. " + saslHint,
	proto.ErrInvalidACL: "An ACL is scheme:id:perms,… such as world:anyone:cdrwa or " +
		"digest:user:HASH:r. The scheme auth needs an earlier addauth.",
	proto.ErrNoChildrenForEphemerals: "Create the parent without -e.",
	proto.ErrAuthFailed: "The server does not support the scheme, or has rejected " +
		"the credentials.",
	proto.ErrUnimplemented: "The server does not support this. TTL nodes need " +
		"zookeeper.extendedTypesEnabled=true on the servers, addWatch needs ZooKeeper 3.6, and " +
		"whoami 3.7.",
	proto.ErrReconfigDisabled: "Set reconfigEnabled=true on all servers.",
	proto.ErrQuotaExceeded:    "Use listquota PATH to see the limits and the usage.",
	proto.ErrNoWatcher:        "This session has no such watch on the node.",
	proto.ErrNotReadOnly:      "The server has no quorum and only accepts reads.",
	proto.ErrSessionExpired: "Its ephemeral nodes and watches were removed. The next " +
		"command opens a new session.",
	proto.ErrSessionClosedRequireSASL: saslHint,
}

// describe returns the failure to print for err, with a hint if there is one.
func describe(err error) failure {
	f := failure{Message: err.Error()}
	var node *nodeError
	if errors.As(err, &node) {
		f.Path = node.path
	}
	var code proto.ErrCode
	var lost *client.ConnectionError
	var unknown *unknownCommand
	switch {
	case errors.As(err, &lost):
		f.Code = proto.ErrConnectionLoss.String()
		f.Hint = "Check that the server is running. Set its address and client port with -server " +
			"HOST:PORT."
		var handshake *certs.HandshakeError
		if errors.As(err, &handshake) {
			f.Hint = "Check the port, and the certificates set by -cacert, -cert and -key or the " +
				"client properties."
		}
		if lost.Lost {
			f.Hint = "A write may have been executed. Check before retrying."
		}
	case errors.As(err, new(*client.LoginError)):
		f.Code, f.Hint = proto.ErrAuthFailed.String(), loginHint
	case errors.Is(err, errNotConnected):
		f.Message = "Not connected"
		f.Hint = "Use connect to open a session."
	case errors.As(err, &unknown):
		f.Hint = "Use help to list the commands."
		if near := suggestCommand(unknown.name); near != "" {
			f.Hint = "Did you mean " + near + "? Use help to list the commands."
		}
	case errors.Is(err, context.Canceled):
		f.Message = "interrupted"
	case errors.As(err, &code):
		f.Code = code.String()
		hint := hints[code]
		var noParent *missingParent
		if errors.As(err, &noParent) {
			hint = "Create its parent " + noParent.parent + " first."
		} else if code == proto.ErrNoNode && f.Path != "" && f.Path != "/" {
			hint = "Use ls " + parent(f.Path) + " to see the existing nodes."
		}
		switch {
		case f.Path != "":
			hint = strings.ReplaceAll(hint, "%s", f.Path)
		case code == proto.ErrBadVersion: // only reconfig fails with it without a path
			hint = "The configuration has been changed. Use config to see its version."
		case strings.Contains(hint, "%s"):
			hint = ""
		}
		f.Hint = hint
	}
	var hinted *hintedError
	if errors.As(err, &hinted) {
		f.Hint = hinted.hint
	}
	return f
}

func parent(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		return path[:i]
	}
	return "/"
}

// exitCode returns the exit code for err.
func (s *shell) exitCode(err error) int {
	if !s.o.Compat {
		return exitCode(err)
	}
	var unknown *unknownCommand
	switch {
	case errors.As(err, &unknown):
		return ExitUnknown
	case errors.Is(err, context.Canceled):
		return ExitInterrupt
	}
	return 1
}

func exitCode(err error) int {
	var code proto.ErrCode
	var lost *client.ConnectionError
	var usage *usageError
	var path *client.PathError
	var unknown *unknownCommand
	switch {
	case errors.Is(err, errExitNo):
		return ExitNo
	case errors.As(err, &usage), errors.As(err, &path):
		return ExitUsage
	case errors.As(err, &unknown):
		return ExitUnknown
	case errors.As(err, &lost), errors.Is(err, errNotConnected), errors.Is(err, client.ErrClosed):
		return ExitConnection
	case errors.Is(err, context.Canceled):
		return ExitInterrupt
	case errors.Is(err, context.DeadlineExceeded):
		return ExitConnection
	case !errors.As(err, &code):
		return ExitFailed
	}
	switch code {
	case proto.ErrNoNode:
		return ExitNoNode
	case proto.ErrNodeExists, proto.ErrNotEmpty, proto.ErrBadVersion,
		proto.ErrNoChildrenForEphemerals, proto.ErrReconfigInProgress:
		return ExitConflict
	case proto.ErrNoAuth, proto.ErrAuthFailed, proto.ErrInvalidACL, proto.ErrQuotaExceeded,
		proto.ErrSessionClosedRequireSASL:
		return ExitPermission
	case proto.ErrSessionExpired, proto.ErrSessionMoved, proto.ErrConnectionLoss:
		return ExitConnection
	case proto.ErrBadArguments:
		return ExitUsage
	}
	return ExitFailed
}
