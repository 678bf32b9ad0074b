package certs

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func TestWarningLevel(t *testing.T) {
	end := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		life, left time.Duration
		level      int
	}{
		{365 * oneDay, 31 * oneDay, 0}, {365 * oneDay, 30 * oneDay, 1}, {365 * oneDay, 14 * oneDay, 2}, {365 * oneDay, 7 * oneDay, 3},
		{365 * oneDay, 3 * oneDay, 4}, {365 * oneDay, 1 * oneDay, 5}, {365 * oneDay, time.Hour, 5}, {365 * oneDay, 0, 6}, {365 * oneDay, -400 * oneDay, 6},
		{60 * oneDay, 21 * oneDay, 0}, {60 * oneDay, 20 * oneDay, 1}, {60 * oneDay, 14 * oneDay, 2},
		{oneDay, 9 * time.Hour, 0}, {oneDay, 8 * time.Hour, 1}, {oneDay, time.Minute, 1}, {oneDay, 0, 2},
	} {
		cert := Certificate{NotBefore: end.Add(-c.life), NotAfter: end}
		if got := cert.WarningLevel(end.Add(-c.left)); got != c.level {
			t.Errorf("life %s, left %s: level %d, want %d", c.life, c.left, got, c.level)
		}
	}
}

// TestExpiryWarnings checks that each warning is logged once.
func TestExpiryWarnings(t *testing.T) {
	now := time.Now().UTC() // every day has 24 hours
	until := now.AddDate(0, 0, 200)
	root := certstest.Issue(t, nil, ca.Request{Name: "root", Authority: true, NotAfter: until})
	pair := certstest.Issue(t, root, ca.Request{Name: "zk1", NotAfter: now.AddDate(0, 0, 100)})
	s, logs := newSource(t, dirOptions("quorum", certstest.Dir(t, pair, root)))
	for day := range 205 {
		s.Poll(now.AddDate(0, 0, day))
		s.Poll(now.AddDate(0, 0, day))
	}
	for snippet, want := range map[string]int{
		"certificate CN=zk1":  6,
		"authority CN=root":   6,
		"expires in 14 days":  2,
		"expires in 24 hours": 2,
		"expired on":          2,
	} {
		if got := logs.FilterMessageSnippet(snippet).Len(); got != want {
			t.Errorf("%d warnings with %q, want %d", got, snippet, want)
		}
	}
	if t.Failed() {
		for _, e := range logs.All() {
			t.Log(e.Message)
		}
	}
	list := s.Certificates()
	for i := range list {
		list[i].File, list[i].Serial = filepath.Base(list[i].File), ""
	}
	want := []Certificate{
		{"CN=zk1", ca.CertFile, false, pair.Cert.NotBefore, pair.Cert.NotAfter, ""},
		{"CN=root", ca.TrustFile, true, root.Cert.NotBefore, root.Cert.NotAfter, ""},
	}
	if !slices.Equal(list, want) {
		t.Errorf("certificates: %+v, want %+v", list, want)
	}
}
