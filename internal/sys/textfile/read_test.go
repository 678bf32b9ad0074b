package textfile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestReadFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(name, []byte("\ufeffa\r\nb\rc\nd"), 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := ReadFile(name)
	if got := Lines(text); err != nil || !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("%q: %v", got, err)
	}
}

func TestPasswords(t *testing.T) {
	for file, want := range map[string][]string{
		"a\n":       {"a"},
		"a \r\n":    {"a ", "a \r"},
		"\ufeffa":   {"a", "\ufeffa"},
		"\xe4\n":    {"\xe4", "ä"},
		"ä":         {"ä", "Ã¤"},
		"\xff\xfea": {"\xff\xfea", "ÿþa"},
	} {
		if got := Passwords([]byte(file)); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", file, got, want)
		}
	}
}
