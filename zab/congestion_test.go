package zab

import (
	"testing"

	"zebu/proto"
)

// An observer has not been sent the open proposals, so the log must keep them for it.
func TestCongestedObserverNeedsTheOpenProposals(t *testing.T) {
	l := &Leader{
		o:            LeaderOptions{SendWindow: DefaultSendWindow},
		phase:        broadcasting,
		applied:      proto.MakeZxid(1, 5),
		lastProposed: proto.MakeZxid(1, 9),
		peers:        peers{{id: 4, phase: following, observer: true, synced: true, upToDate: true}},
	}
	l.Congested(4)
	if after, ok := l.NeededLog(); !ok || after != l.applied {
		t.Errorf("needs the log after %v (%t), want %v", after, ok, l.applied)
	}
}
