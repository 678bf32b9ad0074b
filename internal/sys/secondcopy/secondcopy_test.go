package secondcopy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const original = "port=2888\n"

func requireText(t *testing.T, read func(string) ([]byte, error), path, want string) {
	t.Helper()
	if got, err := read(path); err != nil || string(got) != want {
		t.Fatalf("got %q and %v, want %q", got, err, want)
	}
}

func TestDamageIsToldFromEdits(t *testing.T) {
	for name, c := range map[string]struct {
		text    string
		later   time.Duration
		damaged bool
	}{
		"a flipped bit":      {"port=2889\n", 0, true},
		"an edit of one bit": {"port=2889\n", time.Hour, false},
		"an immediate edit":  {"port=1\n", 0, false},
		"an edit in UTF-16":  {"\xff\xfea\x00=\x00", time.Hour, false},
		"one without a mark": {"a\x00=\x00", time.Hour, false},
		"UTF-16 at the end":  {original + "a\x00=\x00", time.Hour, false},
		"one zero":           {"port=\x00888\n", time.Hour, true},
		"a copied directory": {original, time.Hour, false},
		"zeros":              {"port=\x00\x00\x00\x00\x00", time.Hour, true},
		"zeros after UTF-16": {"a\x00=\x00\x00\x00", time.Hour, true},
		"nothing":            {"", time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			require.NoError(t, Write(path, []byte(original), 0o600))
			info, err := os.Stat(path)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path, []byte(c.text), 0o600))
			require.NoError(t, os.Chtimes(path, time.Time{}, info.ModTime().Add(c.later)))
			want := c.text
			if c.damaged {
				want = original
			}
			requireText(t, Read, path, want)
			requireText(t, os.ReadFile, path, c.text)
			if got, err := Repair(path); got != c.damaged || err != nil {
				t.Errorf("damaged: got %t and %v, want %t", got, err, c.damaged)
			}
			requireText(t, os.ReadFile, path, want)
			require.NoError(t, os.Remove(path))
			requireText(t, Read, path, want)
			if _, err := ReadOptional(path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("an optional file: got %v, want that it does not exist", err)
			}
		})
	}
}

func TestDamagedCopyIsIgnored(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, Write(path, []byte(original), 0o600))
	kept, err := os.ReadFile(Path(path))
	require.NoError(t, err)
	for i := range kept {
		kept[i] ^= 1
		require.NoError(t, os.WriteFile(Path(path), kept, 0o600))
		requireText(t, Read, path, original)
		kept[i] ^= 1
	}
}
