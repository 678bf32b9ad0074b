package certs

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func TestMatchesHost(t *testing.T) {
	for _, c := range []struct {
		name    string // the common name
		entries []string
		host    string
		fits    bool
	}{
		{"", []string{"zk1"}, "zk1", true},
		{"", []string{"ZK1.example"}, "zk1.Example.", true},
		{"", []string{"zk1"}, "zk2", false},
		{"", []string{"zk1"}, "zk1.example", false},
		{"", []string{"zk2", "zk1"}, "zk1", true},
		{"", []string{"10.0.0.1"}, "10.0.0.1", true},
		{"", []string{"10.0.0.1"}, "10.0.0.2", false},
		{"", []string{"::1"}, "[0:0::1]", true},
		{"", []string{"10.0.0.1"}, "::ffff:10.0.0.1", true},
		{"zk1", nil, "zk1", true},
		{"zk1", nil, "zk2", false},
		{"10.0.0.1", nil, "10.0.0.1", true},
		{"zk1", []string{"zk2"}, "zk1", false},
		{"zk1", []string{"10.0.0.1"}, "zk1", true},
		{"zk1", []string{"10.0.0.1"}, "10.0.0.1", true},
		{"zk1", []string{"10.0.0.1"}, "zk2", false},
		{"zk1", []string{"10.0.0.1", "zk2"}, "zk1", false},
		{"10.0.0.1", []string{"10.0.0.2"}, "10.0.0.1", false},
		{"10.0.0.1", []string{"zk1"}, "10.0.0.1", false},
		{"", []string{"*.example"}, "zk1.example", true},
		{"", []string{"*.example"}, "a.zk1.example", false},
		{"", []string{"*.example"}, "example", false},
		{"", []string{"zk*.example"}, "zk1.example", true},
		{"", []string{"zk-*-a.example"}, "zk-1-a.example", true},
		{"", []string{"zk.*.example"}, "zk.one.example", true},
		{"", []string{"aa*aa"}, "aaa", false},
		{"", []string{"*"}, "zk1", true},
		{"", []string{"*"}, "zk1.example", false},
		{"", []string{"*.0.0.1"}, "10.0.0.1", false},
		{"*.example", nil, "zk1.example", true},
		{"", nil, "zk1", false},
		{"", nil, "", false},
		{"", nil, "10.0.0.1", false},
	} {
		cert := certstest.Issue(t, nil, ca.Request{Name: c.name, Hosts: c.entries}).Cert
		assert.Equal(t, c.fits, MatchesHost(cert, []string{"x.y.z", c.host}),
			"name %q, entries %q, host %q", c.name, c.entries, c.host)
	}
}

func TestCheckNames(t *testing.T) {
	cert := certstest.Member(t, nil, "zk-2.example", "10.1.0.2").Cert
	err := CheckNames(cert, []string{"zk2", "10.1.0.3"})
	want := describeCert(cert) + " is for zk-2.example, 10.1.0.2; expected zk2 or 10.1.0.3"
	assert.EqualError(t, err, want)
	assert.NoError(t, CheckNames(cert, []string{"zk2", "10.1.0.2"}))

	cert = certstest.Issue(t, nil, ca.Request{Name: "zk1", Hosts: []string{"10.1.0.2"}}).Cert
	assert.ErrorContains(t, CheckNames(cert, []string{"zk2"}), "is for zk1, 10.1.0.2; expected")
}
