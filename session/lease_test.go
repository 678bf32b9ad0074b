package session

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// A session outlives the time for which its client counts on the last answer, and the connection is
// closed between the two.
func TestLeaseOutlivesLastAnswer(t *testing.T) {
	const asked = 1000
	for _, timeout := range []int32{100, 999, 4000, 40_000} {
		tr := NewTracker(1)
		tr.GrantLeases()
		tr.Track(1, timeout/2, 0)
		if !tr.Renew(1, timeout, asked) || tr.Renew(2, timeout, asked) {
			t.Fatal("want only the known session renewed")
		}
		tr.Touch(1, asked/2) // a report of earlier activity must not shorten the lease
		trusted := asked + AnswerTime(timeout) + proto.Millis(timeout)*2/3
		assert.Empty(t, tr.Due(trusted+proto.Millis(timeout)/100, nil),
			"timeout %d: the session expires before %d", timeout, trusted)
		if closed := asked + CloseTime(timeout); closed <= asked+AnswerTime(timeout) || closed >= trusted {
			t.Errorf("timeout %d: the connection is closed at %d, want after %d and before %d",
				timeout, closed, asked+AnswerTime(timeout), trusted)
		}
		assert.Len(t, tr.Due(asked+proto.Millis(timeout)*101/100+251, nil), 1,
			"timeout %d: the session does not expire", timeout)
	}
}

// Another connection resumes the session with a shorter timeout, while the first one has a lease.
func TestShorterTimeoutKeepsEarlierLease(t *testing.T) {
	tr := NewTracker(1)
	tr.GrantLeases()
	tr.Track(1, 40_000, 0)
	tr.Track(1, 4000, 1000)
	assert.Empty(t, tr.Due(LeaseTime(40_000), nil), "expired during the lease")
	tr.Touch(1, 40_000)
	assert.Len(t, tr.Due(40_001+LeaseTime(4000), nil), 1, "expired after the shorter timeout")
}
