// Package parttest provides test helpers for the packages below replica/internal.
package parttest

import (
	"fmt"
	"strings"
	"testing"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/state"
	"zebu/znode"
)

// Config returns an ensemble configuration with the given version and voters, and dummy addresses.
func Config(t *testing.T, version proto.Zxid, voters ...proto.ServerID) *quorum.Config {
	t.Helper()
	var text strings.Builder
	for _, id := range voters {
		fmt.Fprintf(&text, "server.%d=host%[1]d:1:2\n", id)
	}
	c, err := quorum.ParseConfig(text.String())
	if err != nil {
		t.Fatal(err)
	}
	c.Version = version
	return c
}

// History is a state machine for tests, which plans and applies writes without a log or a quorum.
type History struct {
	state.Exclusive
	t *testing.T
}

// NewHistory returns a History with a new tree and no transactions.
func NewHistory(t *testing.T) *History {
	machine := &state.Machine{Tree: znode.New(znode.Options{})}
	return &History{Exclusive: state.Exclusive{Machine: machine}, t: t}
}

// Plan plans req as the next transaction without applying it, and returns its header and body.
func (h *History) Plan(req znode.Request) (*proto.TxnHeader, []byte) {
	h.t.Helper()
	txn := znode.NewPlanner(h.Tree).Plan(nil, &req, h.Applied+1, 1)
	var hdr proto.TxnHeader
	body, err := h.Decode(txn, &hdr)
	if err != nil {
		h.t.Fatal(err)
	}
	return &hdr, body
}

// Write plans and applies a request, and returns the header of its transaction.
func (h *History) Write(req znode.Request) *proto.TxnHeader {
	h.t.Helper()
	hdr, body := h.Plan(req)
	if err := h.Apply(hdr, body); err != nil {
		h.t.Fatal(err)
	}
	return hdr
}

// Create returns a request of session s to create a node that everyone may access.
func Create(s proto.SessionID, path string, flags proto.CreateMode) znode.Request {
	anyone := proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}
	body := proto.CreateRequest{Path: path, ACL: []proto.ACL{anyone}, Flags: flags}
	req := znode.Request{Session: s, Cxid: 1, Op: proto.OpCreate, Body: body.Append(nil)}
	if flags == proto.Container {
		req.Op = proto.OpCreateContainer
	}
	return req
}

// OpenSession returns the request that creates a session with a timeout of 4 s.
func OpenSession(s proto.SessionID) znode.Request {
	return znode.Request{Session: s, Op: proto.OpCreateSession, Body: proto.AppendInt32(nil, 4000)}
}
