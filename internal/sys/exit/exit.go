// Package exit lets an error carry the exit code of the process.
package exit

import "errors"

// The exit codes that all commands share. They are those of a ZooKeeper server, so that scripts
// keep working (docs/protocol/administration.md#exit-codes).
const (
	Unexpected = 1
	Invalid    = 2 // wrong command line or configuration
	DataDir    = 3
	// TxnLog means that the log, or the state that it leads to, can no longer be trusted.
	TxnLog = 10
	Port   = 14
)

// ErrReported ends a command that has already printed why it fails.
var ErrReported = errors.New("")

type codedError struct {
	code int
	err  error
}

func (e *codedError) Error() string { return e.err.Error() }
func (e *codedError) Unwrap() error { return e.err }

// With returns err with an exit code. err must not be nil.
func With(code int, err error) error { return &codedError{code, err} }

// Code returns the outermost exit code in err, or [Unexpected] if it has none.
func Code(err error) int {
	var coded *codedError
	if errors.As(err, &coded) {
		return coded.code
	}
	return Unexpected
}
