// Package fourletter is a client for ZooKeeper's four-letter words
// (docs/protocol/administration.md#four-letter-words). It works with servers of Apache ZooKeeper
// and zebu. It sends one word and parses the answers that describe the server's state.
package fourletter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"zebu/internal/monitor/status"
)

// maxAnswer is the largest answer in bytes. The longest one that this package reads, mntr of a
// leader, has about 30 KB.
const maxAnswer = 1 << 20

// Errors of [Ask] for answers that are not reports.
var (
	// ErrNotServing means that the server runs, but is not part of a quorum yet. It is electing or
	// joining a leader.
	ErrNotServing = errors.New("not serving requests")
	// ErrNotAllowed means that the server's 4lw.commands.whitelist does not contain the word.
	ErrNotAllowed = errors.New("not in the server's 4lw.commands.whitelist")
	// ErrNoAnswer means that the connection was closed without an answer. The server may limit
	// connections, or may not be a ZooKeeper server.
	ErrNoAnswer = errors.New("closed the connection without a response")
)

// Ask sends word to the server at addr (host:port), over a connection that dial opens, and returns
// the answer. It stops waiting when ctx ends.
func Ask(
	ctx context.Context, dial func(ctx context.Context, network, addr string) (net.Conn, error),
	addr, word string,
) (string, error) {
	c, err := dial(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	answer, err := exchange(c, word)
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err() // err only says that the connection is closed
	case err != nil:
		return "", fmt.Errorf("%s: %w", word, err)
	}
	return answer, AnswerError(word, answer)
}

func exchange(c net.Conn, word string) (string, error) {
	if _, err := io.WriteString(c, word); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(io.LimitReader(c, maxAnswer+1))
	if err != nil {
		return "", err
	}
	if len(answer) > maxAnswer {
		return "", fmt.Errorf("response of more than %d bytes", maxAnswer)
	}
	return string(answer), nil
}

// NotServingError is an [ErrNotServing] with the reason. Only zebu sends a reason.
type NotServingError struct{ Reason string }

func (e *NotServingError) Error() string { return ErrNotServing.Error() + ": " + e.Reason }

// Unwrap returns [ErrNotServing].
func (e *NotServingError) Unwrap() error { return ErrNotServing }

// AnswerError returns the error that an answer stands for, or nil for a report.
func AnswerError(word, answer string) error {
	first, more, _ := strings.Cut(strings.TrimSpace(answer), "\n")
	if first == status.ErrNotServing && more != "" {
		return &NotServingError{strings.ReplaceAll(more, "\n", "; ")}
	}
	switch strings.TrimSpace(answer) {
	case "":
		return ErrNoAnswer
	case status.ErrNotServing:
		return ErrNotServing
	case word + " is not executed because it is not in the whitelist.":
		return ErrNotAllowed
	}
	return nil
}
