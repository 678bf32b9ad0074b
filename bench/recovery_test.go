package main

import (
	"strings"
	"testing"
	"time"
)

func TestRecoveryReport(t *testing.T) {
	r := &recovery{
		dir: t.TempDir(),
		ensembles: []*recoveryEnsemble{
			{gaps: []time.Duration{time.Minute, 500 * time.Millisecond, time.Millisecond}},
			{gaps: []time.Duration{time.Second, 2 * time.Second, time.Millisecond}},
		},
	}
	const want = "| median (ms) | 500 | 1,000 | 0.5 |\n| longest (ms) | 60,000 | 2,000 | 30 |\n"
	if text := r.report(); !strings.HasSuffix(text, want) {
		t.Errorf("report:\n%s\nexpected %q", text, want)
	}
}
