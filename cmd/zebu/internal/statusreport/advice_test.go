package statusreport

import (
	"strings"
	"testing"
)

func TestRecoveryIsNotAdvisedWithDamagedKeys(t *testing.T) {
	r := Report{Servers: []Server{
		{Address: "a", Role: Looking, LastZxid: 9, Reason: "its etcd keys cannot be used"},
		{Address: "b", Role: Looking, LastZxid: 5},
	}}
	r.adviseRecovery()
	const want = "b has the highest zxid of the servers with good etcd keys"
	if got := strings.Join(r.Problems, "\n"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRecoveryIsNotAdvisedOnAnEmptyMember(t *testing.T) {
	r := Report{Servers: []Server{
		{Address: "a", Role: Looking, LastZxid: 2 << 32, Reason: "it is empty, and does not vote"},
		{Address: "b", Role: Looking, LastZxid: 5},
	}}
	r.adviseRecovery()
	const want = "b has the highest zxid"
	if got := strings.Join(r.Problems, "\n"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
