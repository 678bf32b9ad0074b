package shell

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const teamACL = oldID + ":cdrwa,inherit"

func TestInheritIsReadAndPrinted(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	got := run(t, o, "create /t '' auth::cdrwa,inherit\ncreate /t/a '' world:anyone:cdrwa\n"+
		"getAcl -R /t\ngetAcl /t/a")
	require.Zero(t, got.code, got.err)
	assert.Equal(t, "/t "+teamACL+"\n'digest,'"+oldID[len("digest:"):]+"\n: cdrwa\ninherit\n", got.out)

	got = run(t, o, "setAcl /t --remove inherit\ngetAcl -R /t")
	assert.Equal(t, "/t "+oldID+":cdrwa\n/t/a "+teamACL+"\n", got.out)
	got = run(t, o, "setAcl /t --add inherit\ngetAcl -R /t")
	assert.Equal(t, "/t "+teamACL+"\n", got.out)

	o.Compat = true
	assert.Contains(t, run(t, o, "getAcl /t").out, "'ip,'255.255.255.255\n: w\n")
}

func TestInheritBesideCertificate(t *testing.T) {
	for _, text := range []string{"x509:CN=a,O=b:cdrwa,inherit", "inherit,x509:CN=a,O=b:cdrwa"} {
		acl, err := parseACL(text)
		require.NoError(t, err)
		assert.Len(t, acl, 2)
		assert.Equal(t, text, aclText(acl))
	}
}

func TestInheritAloneIsRefused(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	require.Zero(t, run(t, o, "create /t '' "+teamACL).code)
	for _, line := range []string{
		"setAcl /t inherit",
		"setAcl /t ip:255.255.255.255:w",
		"setAcl /t --remove " + oldID + ":cdrwa",
		"create /t/a '' inherit",
	} {
		assert.Equal(t, ExitUsage, run(t, o, line).code, line)
	}
	assert.Equal(t, "/t "+teamACL+"\n", run(t, o, "getAcl -R /t").out)
}

func TestRotationKeepsInherit(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	got := run(t, o, "create /t '' auth::cdrwa\n"+
		"setAcl -R /t --add "+newID+":cdrwa,inherit --like "+oldID+"\n"+
		"create /t/a\nsetAcl -R /t --remove "+oldID+":cdrwa")
	require.Zero(t, got.code, got.err)
	assert.Equal(t, "/t "+newID+":cdrwa,inherit\n", run(t, as(o, "app:new"), "getAcl -R /t").out)
}
