package eligibility

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/replica/internal/parttest"
)

func TestReasons(t *testing.T) {
	from := func(id proto.ServerID, writers, holders string) peerReport {
		r := peerReport{from: id, history: true, witness: writers != "", hasTxns: true}
		r.writers, r.holders = ParseIDs(writers), ParseIDs(holders)
		return r
	}
	const three, four, five, six = "1 2 3", "1 2 3 4", "1 2 3 4 5", "1 2 3 4 5 6"
	hiding := from(1, four, four)
	hiding.hides, hiding.history, hiding.witness = true, false, false
	for name, c := range map[string]struct {
		voters  string // the last one is empty
		reports []peerReport
		want    reason
	}{
		"a stale half":        {four, []peerReport{from(1, four, four), from(2, four, four)}, mayHaveAcknowledged},
		"a withdrawn witness": {four, []peerReport{hiding}, mayHaveAcknowledged},
		"a pair":              {"1 2", []peerReport{from(1, "1 2", "1 2")}, pairMember},
		"shrunk to a pair":    {"1 2", []peerReport{from(1, three, three)}, mayHaveAcknowledged},
		"doubled by a rolling restart": {
			six, []peerReport{from(1, three, three), from(2, six, three), from(3, six, three)}, newToLeader,
		},
		"doubled without the old leader": {
			six, []peerReport{from(2, six, three), from(3, six, three)}, awaitsReports,
		},
		// Servers 1, 4 and 5 may have committed since, and only server 1 would know.
		"grown to five without the old leader": {
			five, []peerReport{from(2, five, three), from(3, five, three)}, awaitsReports,
		},
		"the same without a rolling restart": {
			five, []peerReport{from(2, three, three), from(3, three, three)}, awaitsReports,
		},
		"doubled after a full stop": {
			six, []peerReport{from(1, three, three), from(2, three, three), from(3, three, three)}, newToAll,
		},
		"a former observer": {
			four, []peerReport{from(1, "1 2", four), from(2, "1 2", four)}, awaitsReports,
		},
		"the other former observer runs": {
			four, []peerReport{from(1, "1 2", four), from(2, "1 2", four), from(3, "1 2", four)}, allVotersReport,
		},
		"an observer stays one": {"1 2 3", []peerReport{from(1, "1", "1 9")}, newToAll},
		"the records differ": {
			five, []peerReport{from(1, "1 2", "1 2"), from(2, "2 3", "2 3"), from(3, "1 3", "1 3")}, awaitsReports,
		},
	} {
		ids := ParseIDs(c.voters).IDs()
		b := ballot{id: ids[len(ids)-1], config: parttest.Config(t, 1, ids...)}
		b.reports = c.reports
		votes, why := decide(b)
		assert.Equal(t, c.want, why, name)
		abstains := slices.Contains([]reason{awaitsReports, mayHaveAcknowledged}, c.want)
		assert.Equal(t, !abstains, votes, name)
	}
}
