package kerberos

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestKeytab(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zk.keytab")
	writeKeytab(t, path, zk1Key, testKey{zk1Key.principal, 1, aes128SHA2, "old"},
		testKey{"alice", 1, aes256SHA1, "x"}, testKey{"old/zk1", 1, rc4, "x"},
		testKey{"a/b/c", 1, aes256SHA1, "x"})
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	k, err := ParseKeytab(path, data)
	require.NoError(t, err)
	want := []string{"alice@EXAMPLE.COM", "old/zk1@EXAMPLE.COM", zk1.String()}
	if got := k.Principals(); !slices.Equal(got, want) {
		t.Errorf("principals %q, want %q", got, want)
	}
	checkError(t, k.Check(zk1), "")
	checkError(t, k.Check(Principal{"old", "zk1", "EXAMPLE.COM"}), "has no AES key for "+
		"old/zk1@EXAMPLE.COM, only arcfour-hmac (RC4): add one with \"kadmin ktadd -k "+path)
	checkError(t, k.Check(zk2), "has no key for zookeeper/zk2.example.com@EXAMPLE.COM, but for "+
		"alice@EXAMPLE.COM, old/zk1")
}

func TestKeytabRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zk.keytab")
	writeKeytab(t, path, zk1Key)
	good, err := os.ReadFile(path)
	require.NoError(t, err)
	malformed := slices.Clone(good)
	malformed[6] = 0xff // the number of parts
	for name, tt := range map[string]struct {
		data []byte
		want string
	}{
		"empty":       {nil, "is not a keytab"},
		"text":        {[]byte("[libdefaults]"), "is not a keytab"},
		"old version": {[]byte{5, 1}, "old version 1"},
		"cut":         {good[:len(good)-1], "is not complete"},
		"malformed":   {malformed, "entry 1: is malformed"},
		"no entries":  {good[:2], ""},
		"deleted":     {append([]byte{5, 2, 0xff, 0xff, 0xff, 0xfe, 1, 2}, good[2:]...), ""},
	} {
		_, err := ParseKeytab("zk.keytab", tt.data)
		checkError(t, err, tt.want)
		if err != nil && !strings.Contains(err.Error(), "zk.keytab") {
			t.Errorf("%s: %v does not name the file", name, err)
		}
	}
}

// TestReload replaces the keytab of a running service.
func TestReload(t *testing.T) {
	s := newTestService(t, nil, zk1Key)
	path := s.file.path
	newer := testKey{zk1Key.principal, 3, aes256SHA1, "newer"}
	accepts := func(key testKey) bool {
		ticket := issue(t, key, alice, aes256SHA1, nil)
		_, _, err := s.NewServer(now).Step(requestToken(t, ticket, 0, nil))
		return err == nil
	}
	reload := func(wantChanged bool, wantErr string) {
		t.Helper()
		changed, err := s.Reload()
		if changed != wantChanged {
			t.Errorf("changed %v, want %v", changed, wantChanged)
		}
		checkError(t, err, wantErr)
	}
	reload(false, "")
	if !accepts(zk1Key) || accepts(newer) {
		t.Error("wrong keys at first")
	}
	// A keytab without the principal is refused, once.
	writeKeytab(t, path, testKey{"alice", 1, aes256SHA1, "x"})
	reload(false, "has no key for zookeeper/zk1.example.com@EXAMPLE.COM, but for alice@EXAMPLE.COM")
	reload(false, "")
	assert.True(t, accepts(zk1Key), "the previous key is not in effect any more")
	require.NoError(t, os.Remove(path))
	reload(false, "keytab of zookeeper/zk1.example.com@EXAMPLE.COM: stat "+path)
	writeKeytab(t, path, newer, zk1Key)
	reload(true, "")
	if !accepts(zk1Key) || !accepts(newer) {
		t.Error("the new keytab is not in effect")
	}
	reload(false, "")
}

func TestNewServiceErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zk.keytab")
	_, err := NewService(Config{Keytab: path, Principal: zk1})
	checkError(t, err, "no such file")
	writeKeytab(t, path, zk1Key)
	_, err = NewService(Config{Keytab: path, Principal: alice})
	checkError(t, err, "has no host")
	_, err = NewService(Config{Keytab: path, Principal: zk2})
	checkError(t, err, "has no key for zookeeper/zk2.example.com@EXAMPLE.COM")
}

func FuzzKeytab(f *testing.F) {
	path := filepath.Join(f.TempDir(), "zk.keytab")
	writeKeytab(f, path, zk1Key)
	good, err := os.ReadFile(path)
	require.NoError(f, err)
	f.Add(good)
	f.Fuzz(func(t *testing.T, data []byte) {
		k, err := ParseKeytab("x", data)
		if err == nil {
			_ = k.Check(zk1)
		}
	})
}
