package memberinfo

import (
	"cmp"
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

	// Releases up to 0.4.0 lack these, and send no report while they serve.
	ID        proto.ServerID    `json:"id"`
	Standing  recovery.Standing `json:"standing,omitempty"`
	Znodes    int64             `json:"znodes,omitempty"`
	Keys      int64             `json:"keys,omitempty"`
	LastWrite proto.Millis      `json:"lastWrite,omitempty"`
	// These describe its quorums. They have no addresses, because a report needs no credentials.
	VoterIDs []proto.ServerID `json:"voterIds,omitempty"`
	Groups   []quorum.Group   `json:"groups,omitempty"`
	Weights  []quorum.Weight  `json:"weights,omitempty"`

	// Releases up to 0.5.0 lack these.
	MayBeNew     bool            `json:"mayBeNew,omitempty"`
	SupersededBy *proto.ServerID `json:"supersededBy,omitempty"` // a server of the later history

	// Releases up to 0.6.0 lack these, as do members with a leader or a dynamic configuration.
	LastVoters   []proto.ServerID `json:"lastVoters,omitempty"`
	LastAreGuess bool             `json:"lastAreGuess,omitempty"` // see [recovery.Census]

	// Releases up to 0.9.0 lack these.
	Ensemble       string `json:"ensemble,omitempty"`
	MissingConsent string `json:"missingConsent,omitempty"`
}

// Seen is what a running server of any release has said about itself.
type Seen struct {
	Address  string
	ID       proto.ServerID
	Serves   bool
	Zxid     *proto.Zxid     // nil if it is unknown
	Problems string          // releases up to 0.4.0 give some facts only there
	Remains  *RecoveryReport // may be nil
}

// Report decodes the server's report.
func (s Seen) Report() recovery.Report {
	m := cmp.Or(s.Remains, &RecoveryReport{Zxid: *cmp.Or(s.Zxid, new(proto.Zxid))})
	r := recovery.Report{ID: s.ID, Serves: s.Serves, Legacy: s.Remains == nil, Joins: m.Joins}
	r.Has = proto.Position{Origin: m.Origin, Zxid: m.Zxid, LostKeys: m.LostKeys}
	r.Accepted, r.HasAuth, r.LastWrite, r.Address = m.Epoch, m.HasAuth, m.LastWrite, s.Address
	r.MayBeNew, r.Ensemble, r.MissingConsent = m.MayBeNew, m.Ensemble, m.MissingConsent
	switch says := func(text string) bool { return strings.Contains(s.Problems, text) }; {
	case m.Standing != recovery.Unknown:
		r.ID, r.Standing, r.Quorum = m.ID, m.Standing, m.lines().Verifier()
	case r.Legacy && s.Zxid == nil:
	case m.Empty || says("it is empty, and does not vote"):
		r.Standing, r.Has = recovery.Empty, proto.Position{}
	case m.LacksKeys || says("etcd keys cannot be used"):
		r.Standing, r.Has.LostKeys = recovery.BadKeys, m.LostKeys || r.Legacy
	case says("it stays outside"):
		r.Standing, r.Has.Origin = recovery.Outside, recovery.Branch(m.Epoch)
	case says("data from before the recovery"):
		r.Standing = recovery.Superseded
	case m.Pending:
		r.Standing = recovery.Recovered
	case says("its history is damaged") || (m.Waits && !says("it refuses servers")):
		r.Standing = recovery.Damaged
	case m.Zxid > 0:
		r.Standing = recovery.Intact
	default:
		r.Standing = recovery.New
	}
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

// ReportWord returns the four-letter word that asks a member for its report. Releases up to 0.4.0
// know only zxid, which has no report while the member has a leader.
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
