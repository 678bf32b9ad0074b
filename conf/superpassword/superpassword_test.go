package superpassword

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/test/harness/must"
)

func TestPasswordIsPrivateAndLasts(t *testing.T) {
	dir := t.TempDir()
	first, again, other := conf.Default().Auth, conf.Default().Auth, conf.Default().Auth
	file := must.Get(Ensure(&first, dir))(t)
	must.Get(Ensure(&again, dir))(t)
	must.Get(Ensure(&other, t.TempDir()))(t)

	text := strings.TrimSpace(string(must.Get(os.ReadFile(file))(t)))
	assert.Equal(t, first.DigestID(strings.TrimPrefix(text, "digest:")), first.SuperDigest)
	assert.Equal(t, first.SuperDigest, again.SuperDigest)
	assert.NotEqual(t, first.SuperDigest, other.SuperDigest)
	assert.Contains(t, Hint(file), file)
	if runtime.GOOS != "windows" {
		assert.EqualValues(t, 0o600, must.Get(os.Stat(file))(t).Mode())
	}
}

func TestOperatorsPasswordStays(t *testing.T) {
	dir, a := t.TempDir(), conf.Default().Auth
	a.SuperDigest = "super:hash"
	assert.Empty(t, Hint(must.Get(Ensure(&a, dir))(t)))
	assert.Equal(t, "super:hash", a.SuperDigest)
	assert.Empty(t, must.Get(os.ReadDir(dir))(t))
}

func TestEmptyPasswordIsRefused(t *testing.T) {
	for _, text := range []string{prefix, "\x00\x00\x00"} {
		dir, a := t.TempDir(), conf.Default().Auth
		require.NoError(t, os.WriteFile(dir+"/super.auth", []byte(text), 0o600))
		_, err := Ensure(&a, dir)
		assert.ErrorContains(t, err, "delete it")
		assert.Empty(t, a.SuperDigest)
	}
}

func TestFileThatACrashHasEmptiedIsReplaced(t *testing.T) {
	dir, a := t.TempDir(), conf.Default().Auth
	require.NoError(t, os.WriteFile(dir+"/super.auth", nil, 0o600))
	must.Get(Ensure(&a, dir))(t)
	assert.NotEmpty(t, a.SuperDigest)
}

func TestNoPasswordWithoutDigestAuthentication(t *testing.T) {
	assert.Empty(t, must.Get(Ensure(&conf.Auth{}, t.TempDir()))(t))
}
