// Package journal records what an operator will ask about afterwards, each with its cause: a
// session that expired, an election, a slow request (docs/incidents.md).
//
// Each record is an [Event], as in 'zebu events'. It has nothing to do with a watch event.
//
// Each server has one [Journal]. It writes a line to the log for each event, and keeps the
// latest ones in memory and in a file.
//
// After a burst of three, a connection can cause one slow-request event every five seconds, and one
// limit event every ten. These two kinds and session are also capped per address.
package journal

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"zebu/internal/text/terminal"
	"zebu/proto"
)

// Event is something that has happened on one server. Text is complete. The fields after it
// repeat parts of it for programs.
//
// Paths, addresses and identities are data: they must be guarded like the tree.
type Event struct {
	Time time.Time `json:"time"` // if it is zero, [Journal.Record] sets it
	Kind Kind      `json:"kind"`
	Text string    `json:"text"` // one line; see [Quote]

	// Routine is set if the event is no problem, although its kind can be one.
	Routine bool `json:"routine,omitempty"`
	// Logged is set if the caller has written its own line to the log, so the journal writes none.
	Logged bool `json:"-"`
	// Etcd is set if the fields below are about the etcd API. Other rules of access apply then.
	Etcd bool `json:"etcd,omitempty"`

	// Session is the id of a session or of a lease, as [proto.SessionID.String] returns it.
	Session string   `json:"session,omitempty"`
	Client  string   `json:"client,omitempty"` // host and port
	Users   []string `json:"users,omitempty"`  // see [Users]
	Paths   []string `json:"paths,omitempty"`  // znodes or etcd keys; only the first few are kept
	// Millis is how long it has lasted, up to Time.
	Millis proto.Millis `json:"millis,omitempty"`
	// Facts has what is special to the kind, such as "peer" or "stage".
	Facts map[string]string `json:"facts,omitempty"`
	// Omitted is set in an event that stands for so many others, which exceeded the rate.
	Omitted int `json:"omitted,omitempty"`
}

// IsProblem reports whether the event may have harmed clients.
func (in *Event) IsProblem() bool {
	return !in.Routine && !in.Kind.namesClient() && in.Kind != LeaseExpired
}

// The limits of an event. Clients choose paths and identities, so these can be very long.
const (
	maxText  = 2000 // bytes
	maxName  = 200  // bytes of a path, an identity or a fact
	MaxNames = 10   // paths, or identities
)

// trimmed returns the event within the limits. It shares no memory with the caller's strings,
// which may point into the buffer of a request.
func (in Event) trimmed() Event {
	in.Text = cut(terminal.Line(cut(in.Text, maxText)), maxText)
	if in.Kind.isAboutServers() || in.Kind == SlowRequest {
		in.Text = WithServerNames(in.Text)
	}
	in.Users, in.Paths = cutAll(in.Users), cutAll(in.Paths)
	if facts := in.Facts; facts != nil {
		in.Facts = make(map[string]string, len(facts))
		for name, value := range facts {
			in.Facts[name] = cut(value, maxName)
		}
	}
	return in
}

func cut(s string, limit int) string {
	if len(s) <= limit {
		return strings.Clone(s)
	}
	return strings.ToValidUTF8(s[:limit-len("...")], "?") + "..."
}

func cutAll(names []string) (short []string) {
	for _, name := range names[:min(len(names), MaxNames)] {
		short = append(short, cut(name, maxName))
	}
	return short
}

// Quote returns a text that a client has chosen, such as a path, as one short word for
// [Event].Text.
func Quote(s string) string {
	s = cut(s, maxName)
	special := func(r rune) bool {
		return r == ' ' || r == '"' || r == unicode.ReplacementChar || !unicode.IsPrint(r)
	}
	if s == "" || strings.ContainsFunc(s, special) {
		return strconv.Quote(s)
	}
	return s
}

// List names the first few of total things, such as "/a, /b and 7 more".
func List(first []string, total int) string {
	const shown = 3
	var words []string
	for _, name := range first[:min(len(first), shown)] {
		words = append(words, Quote(name))
	}
	text := strings.Join(words, ", ")
	if more := total - len(words); more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	return text
}

// Users returns the [UserName] of each of a client's identities, except its address.
func Users(ids []proto.ID) (users []string) {
	for _, id := range ids {
		name := UserName(id, ids)
		isUser := id.Scheme != "ip" && name != ""
		if isUser && len(users) < MaxNames && !slices.Contains(users, name) {
			users = append(users, cut(name, maxName))
		}
	}
	return users
}

// Who describes a client, such as "10.0.0.7:51234 (alice)".
func Who(client string, users []string) string {
	if len(users) == 0 {
		return client
	}
	return client + " (" + List(users, len(users)) + ")"
}

// Span returns a duration as the texts have it: "250 ms", "4.2 s" or "3m20s".
func Span(m proto.Millis) string {
	switch {
	case m < 1000:
		return strconv.FormatInt(int64(max(m, 0)), 10) + " ms"
	case m < 120_000:
		return strconv.FormatFloat(float64(m)/1000, 'f', 1, 64) + " s"
	}
	return (time.Duration(m) * time.Millisecond).Round(time.Second).String()
}

// Count returns a number with its noun, such as "1 key" or "2 keys".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// now returns the time as events have it.
func now() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }

func millis(d time.Duration) proto.Millis { return proto.Millis(d.Milliseconds()) }
