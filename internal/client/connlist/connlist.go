// Package connlist describes the clients of a server: their connections, ephemeral znodes and
// watches. It reads the responses of AdminServer commands and four-letter words, which Apache
// ZooKeeper has too, and the events.
package connlist

import (
	"slices"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// MaxSize limits a [Response], in bytes. That is enough for about 40,000 connections.
const MaxSize = 16 << 20

// Response is the response to the command connections.
type Response struct {
	Plain  []Conn `json:"connections"`
	Secure []Conn `json:"secure_connections"`
}

// Conn is the connection of a client.
type Conn struct {
	Session     int64  `json:"session_id"`
	Client      string `json:"remote_socket_address"`
	Timeout     int32  `json:"session_timeout"`
	Established int64  `json:"established"` // Unix milliseconds
	Requests    int64  `json:"packets_received"`
	Queued      int64  `json:"outstanding_requests"`
	LastOp      string `json:"last_operation"`
	MaxLatency  int64  `json:"max_latency"` // milliseconds
	Secure      bool   `json:"-"`
	Server      string `json:"-"` // empty if it is standalone
}

// All returns the connections of both client ports.
func (r *Response) All() []Conn { return slices.Concat(r.Plain, r.Secure) }

// Table has the newest connection of each session.
type Table map[proto.SessionID]Conn

// Add adds a connection. After a client has moved, its old one can remain open for some time.
func (t Table) Add(c Conn) {
	if id := proto.SessionID(c.Session); id != 0 && c.Established >= t[id].Established {
		t[id] = c
	}
}

// AddResponse adds the connections of a server.
func (t Table) AddResponse(server string, r *Response) {
	for i, c := range r.All() {
		c.Server, c.Secure = server, i >= len(r.Plain)
		t.Add(c)
	}
}

// Owner is the client of a session.
type Owner struct {
	Client    string   `json:"client,omitempty"`
	Server    string   `json:"server,omitempty"`
	Users     []string `json:"users,omitempty"` // known only if the session has written
	Connected bool     `json:"connected"`
}

// Owner returns the client of a session. Without a connection, that is the last one in the events.
func (t Table) Owner(id proto.SessionID, events []journal.Entry) (o Owner) {
	session := id.String()
	for _, e := range events {
		if e.Kind == journal.Session && e.Session == session {
			o.Client, o.Users = e.Client, e.Users
		}
	}
	if c, ok := t[id]; ok {
		o.Client, o.Server, o.Connected = c.Client, c.Server, true
	}
	return o
}

// String describes the owner in one line.
func (o Owner) String() string {
	who := journal.Who(o.Client, o.Users)
	switch {
	case o.Client == "":
		return "unknown; no connection was found"
	case !o.Connected:
		return "last seen at " + who + "; no connection was found"
	case o.Server == "":
		return who
	}
	return who + ", connected to server " + o.Server
}
