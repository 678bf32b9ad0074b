package memberinfo

import (
	"encoding/json"
	"strings"

	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
)

// RecoveryReport is a member's [recovery.Report] as JSON.
type RecoveryReport struct {
	Zxid     proto.Zxid  `json:"zxid,string"` // up to which its history can be read
	Origin   proto.Zxid  `json:"origin,string"`
	LostKeys bool        `json:"lostKeys,omitempty"`
	Epoch    proto.Epoch `json:"epoch"` // its accepted epoch
	// LacksKeys says that its etcd keys cannot be used, so that it cannot check a password.
	LacksKeys bool `json:"lacksKeys,omitempty"`
	HasAuth   bool `json:"hasAuth,omitempty"` // see [proto.SenderRecovery]
	// Waits says that this member cannot simply elect a leader with the others.
	Waits   bool `json:"waits,omitempty"`
	Empty   bool `json:"empty,omitempty"`   // it has neither data nor damage
	Pending bool `json:"pending,omitempty"` // a loss has been accepted here, and needs a quorum
	Joins   bool `json:"joins,omitempty"`   // it votes for a member on which that was done

	Voter  bool `json:"voter,omitempty"`
	Voters int  `json:"voters"` // their number

	Command string `json:"command"` // accepts the loss on this member

	ID        proto.ServerID    `json:"id"`
	Standing  recovery.Standing `json:"standing,omitempty"`
	Znodes    int64             `json:"znodes,omitempty"`
	Keys      int64             `json:"keys,omitempty"`
	LastWrite proto.Millis      `json:"lastWrite,omitempty"`
	// These describe its quorums. They have no addresses, because a report needs no credentials.
	VoterIDs []proto.ServerID `json:"voterIds,omitempty"`
	Groups   []quorum.Group   `json:"groups,omitempty"`
	Weights  []quorum.Weight  `json:"weights,omitempty"`

	MayBeNew     bool            `json:"mayBeNew,omitempty"`
	SupersededBy *proto.ServerID `json:"supersededBy,omitempty"` // a server of the later history

	// Members with a leader or a dynamic configuration lack these.
	LastVoters   []proto.ServerID `json:"lastVoters,omitempty"`
	LastAreGuess bool             `json:"lastAreGuess,omitempty"` // see [recovery.Census]

	// Release 0.9.0 lacks these.
	Ensemble       string `json:"ensemble,omitempty"`
	MissingConsent string `json:"missingConsent,omitempty"`
	// LacksLogs says that all its logs are missing, as if their volume were not mounted.
	LacksLogs bool `json:"lacksLogs,omitempty"`

	// Unlisted are the servers that learn from it, although its configuration lacks them.
	Unlisted []proto.ServerID `json:"unlisted,omitempty"`
	// On a leader, these prevent secret session passwords: they lack support, or have not connected.
	LackSessionKeys []proto.ServerID `json:"lackSessionKeys,omitempty"`
	AwaitedForKeys  []proto.ServerID `json:"awaitedForKeys,omitempty"`
}

// Seen is what a running server has said about itself.
type Seen struct {
	Address string
	ID      proto.ServerID
	Serves  bool
	Zxid    *proto.Zxid     // of the data that it serves; nil if it serves none
	Remains *RecoveryReport // nil for ZooKeeper
}

// Report decodes the server's report. Without one, only data that the server serves is known to be
// intact.
func (s Seen) Report() recovery.Report {
	r, m := recovery.Report{ID: s.ID, Address: s.Address, Serves: s.Serves}, s.Remains
	if m == nil || m.Standing == recovery.Unknown {
		r.Legacy = true
		if s.Zxid != nil {
			r.Standing, r.Has.Zxid = recovery.New, *s.Zxid
		}
		if r.Has.Zxid > 0 {
			r.Standing = recovery.Intact
		}
		return r
	}
	r.ID, r.Standing, r.Quorum = m.ID, m.Standing, m.lines().Verifier()
	r.Has = proto.Position{Origin: m.Origin, Zxid: m.Zxid, LostKeys: m.LostKeys}
	r.Accepted, r.HasAuth, r.LastWrite, r.Joins = m.Epoch, m.HasAuth, m.LastWrite, m.Joins
	r.MayBeNew, r.Ensemble, r.MissingConsent = m.MayBeNew, m.Ensemble, m.MissingConsent
	return r
}

// lines returns the member's voters, groups and weights.
func (r *RecoveryReport) lines() *quorum.Config {
	c := &quorum.Config{Groups: r.Groups, Weights: r.Weights}
	for _, id := range r.VoterIDs {
		c.Members = append(c.Members, quorum.Member{ID: id})
	}
	return c
}

// ReportWord returns the four-letter word that asks a member for its report. The word zxid has no
// report while the member has a leader.
func ReportWord(hasLeader bool) string {
	if hasLeader {
		return "rprt"
	}
	return "zxid"
}

// remainsLabel begins the line with a [RecoveryReport] in the answer to the four-letter word zxid.
const remainsLabel = "Remains: "

// Line returns that line, without its end.
func (r *RecoveryReport) Line() string {
	text, _ := json.Marshal(r) // all its types can be encoded
	return remainsLabel + string(text)
}

// ParseRecoveryReport returns the report in an answer to zxid, or nil.
func ParseRecoveryReport(answer string) *RecoveryReport {
	_, text, found := strings.Cut(answer, "\n"+remainsLabel)
	var r RecoveryReport
	if !found || json.NewDecoder(strings.NewReader(text)).Decode(&r) != nil {
		return nil
	}
	return &r
}
