// Package adminaction has what an administrator has ordered against clients: limits for a time, and
// the end of sessions (docs/protocol/administration.md#admin-actions). It is a core.
//
// The orders are the data of one znode. So they last through elections and restarts, and servers
// that do not obey them replicate them like any other data.
package adminaction

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
)

// Path is the znode with the orders. It exists only while there are any.
const Path = "/zookeeper/orders"

// ACL returns the ACL of that znode. No version of ZooKeeper or zebu accepts the scheme super from
// a client. So a znode that a client has created under another leader is not taken for orders.
func ACL() []proto.ACL {
	return []proto.ACL{
		{Perms: proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}},
		{Perms: proto.PermAll, ID: proto.ID{Scheme: "super", ID: "zebu"}},
	}
}

// Client is an address or an identity. Only one field is set.
type Client struct {
	Address  string `json:"address,omitempty"`  // an IP address in its shortest form
	Identity string `json:"identity,omitempty"` // the name of a user, as reports show it
}

// String returns, for example, "address 10.0.0.7".
func (c Client) String() string {
	if c.Address != "" {
		return "address " + c.Address
	}
	return fmt.Sprintf("identity %q", c.Identity)
}

// Rates are the limits of a client on each server. 0 means no limit.
type Rates struct {
	Requests int64 `json:"requestsPerSecond,omitempty"`
	Bytes    int64 `json:"bytesPerSecond,omitempty"`
}

// String returns, for example, "100 requests per second".
func (r Rates) String() string {
	var parts []string
	if r.Requests == 1 {
		parts = append(parts, "1 request")
	} else if r.Requests > 0 {
		parts = append(parts, fmt.Sprint(r.Requests, " requests"))
	}
	if r.Bytes > 0 {
		parts = append(parts, fmt.Sprint(r.Bytes, " bytes"))
	}
	return strings.Join(parts, " and ") + " per second"
}

// Limit is the order to slow a client down.
type Limit struct {
	Client
	Rates
	Until proto.Millis `json:"until"` // since the Unix epoch
}

// List has all orders. Its slices are never changed, so copies may share them.
type List struct {
	Limits   []Limit           `json:"limits,omitempty"`
	Sessions []proto.SessionID `json:"sessions,omitempty"` // are to end
}

// Len returns the number of orders.
func (l List) Len() int { return len(l.Limits) + len(l.Sessions) }

// Ends reports whether a session is to end.
func (l List) Ends(s proto.SessionID) bool { return slices.Contains(l.Sessions, s) }

// Current returns the list without the limits that are over and the sessions that have ended.
func (l List) Current(wall proto.Millis, exists func(proto.SessionID) bool) List {
	return List{
		Limits:   without(l.Limits, func(limit Limit) bool { return limit.Until <= wall }),
		Sessions: without(l.Sessions, func(s proto.SessionID) bool { return !exists(s) }),
	}
}

func without[T any](list []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), drop)
}

// maxOrders keeps the znode small, and the list quick to search.
const maxOrders = 100

// With returns the list after a request. A client's new limit replaces its old one.
func (l List) With(r Request, wall proto.Millis) (List, error) {
	others := without(l.Limits, func(limit Limit) bool { return limit.Client == r.Client })
	switch r.Action {
	case SetLimit:
		others = append(others, Limit{r.Client, r.Rates, wall + r.For})
	case LiftLimit:
		if len(others) == len(l.Limits) {
			return l, fmt.Errorf("%v has no rate limit", r.Client)
		}
	case EndSession:
		if !l.Ends(r.Session) {
			l.Sessions = append(slices.Clone(l.Sessions), r.Session)
		}
	default:
		return l, fmt.Errorf("the leader does not know the action %q", r.Action)
	}
	l.Limits = others
	if len(l.Limits) > maxOrders {
		return l, fmt.Errorf("%d clients already have rate limits; lift one first", maxOrders)
	}
	if len(l.Sessions) > maxOrders {
		return l, fmt.Errorf("%d sessions are already being terminated; wait until one "+
			"has expired", maxOrders)
	}
	return l, nil
}

// Action says what a [Request] asks for.
type Action string

// The actions. They are also the names of the operations in the audit log.
const (
	SetLimit   Action = "setLimit"
	LiftLimit  Action = "liftLimit"
	EndSession Action = "endSession"
)

// Request asks the leader to change the list.
type Request struct {
	Action  Action          `json:"action"`
	Client  Client          `json:"client,omitzero"`
	Rates   Rates           `json:"rates,omitzero"`
	For     proto.Millis    `json:"for,omitempty"`
	Session proto.SessionID `json:"session,omitempty"`
	// Path is set if the session was found as the owner of this znode, on a server that may lag.
	Path   string `json:"path,omitempty"`
	DryRun bool   `json:"dryRun,omitempty"` // the leader only checks the request
}

// Target returns the address, the identity or the session.
func (r Request) Target() string {
	return cmp.Or(r.Client.Address, r.Client.Identity, r.Session.String())
}

// Answer is the leader's answer to a [Request].
type Answer struct {
	Refusal string       `json:"refusal,omitempty"` // why nothing has changed
	Until   proto.Millis `json:"until,omitempty"`   // the end of a new limit
	Timeout proto.Millis `json:"timeout,omitempty"` // of the session that is to end
	// Ephemerals is the number of that session's ephemeral nodes, and Paths has the first few.
	Ephemerals int      `json:"ephemerals,omitempty"`
	Paths      []string `json:"paths,omitempty"`
	// NotObeying are the connected members that run ZooKeeper.
	NotObeying []proto.ServerID `json:"notObeying,omitempty"`
	// Unknown are the members without a link to the leader that are not known to obey.
	Unknown []proto.ServerID `json:"unknown,omitempty"`
}

// Encode returns the form that the znode and the packets have.
func Encode[T List | Request | Answer](v T) string {
	data, _ := json.Marshal(v) // these types can always be encoded
	return string(data)
}

// Decode is the opposite of [Encode].
func Decode[T List | Request | Answer](text string) (v T, err error) {
	err = json.Unmarshal([]byte(text), &v)
	return v, err
}
