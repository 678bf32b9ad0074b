package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlagsAcceptUnits(t *testing.T) {
	for _, c := range []struct {
		command          []string
		flag, text, want string
	}{
		{[]string{"backup"}, "snapshot-every", "2d", "48h0m0s"},
		{[]string{"snapshot", "compare"}, "bytes", "2 KiB", "2048"},
	} {
		cmd, _, err := newRootCommand().Find(c.command)
		require.NoError(t, err)
		value := cmd.Flags().Lookup(c.flag).Value
		if err := value.Set(c.text); err != nil || value.String() != c.want {
			t.Errorf("--%s %s: got %v and the error %v, want %s", c.flag, c.text, value, err, c.want)
		}
	}
}

func TestAmbiguousValuesAreRefused(t *testing.T) {
	expectUsageError(t, "ambiguous", "restore", t.TempDir(), "-n", "--time", "2026-03-01 14:30")
	expectUsageError(t, "ambiguous", "events", "--dir", t.TempDir(), "--since", "90")
}
