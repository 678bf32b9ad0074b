package storage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

func TestPurgeReplaced(t *testing.T) {
	// Snapshots from a leader at 0x10, 0x20, 0x30 and 0x40 are each followed by a log.
	all := strings.Fields("tree.0 tree.10 tree.20 tree.30 txns.1 txns.11 txns.21 txns.31")
	others := []string{"before-recovery.1", "damaged.tree.1", "diverged.replaced.txns.1", "diverged.tree.1"}
	resync := func(s *Store, z proto.Zxid) error {
		return errors.Join(s.BeginReplace(z), writeSnapshot(s, z), s.EndReplace(z))
	}
	for name, c := range map[string]struct {
		change func(*Store) error
		kept   []string
	}{
		"the last state": {
			func(*Store) error { return nil },
			strings.Fields("tree.30 txns.21 txns.31"),
		},
		"the last valid state": {
			func(s *Store) error { return os.Truncate(filepath.Join(s.snapDir, "replaced.tree.30"), 30) },
			strings.Fields("tree.20 tree.30 txns.11 txns.21 txns.31"),
		},
		"what is ahead of a restored history": {
			func(s *Store) error { return resync(s, 0x15) },
			strings.Fields("tree.10 tree.20 tree.30 tree.40 txns.1 txns.11 txns.21 txns.31 txns.41"),
		},
		"all of a corrupt member": {func(s *Store) error { return s.SetIncomplete("corrupt") }, all},
	} {
		t.Run(name, func(t *testing.T) {
			opt := options(t.TempDir())
			populate(t, opt, 3, 3)
			s, _, _, _ := restore(t, opt)
			for z := proto.Zxid(0x10); z <= 0x40; z += 0x10 {
				require.NoError(t, resync(s, z))
				require.NoError(t, s.Log().Append(batchOf(z+1, z+3, 10)))
			}
			for _, other := range others {
				require.NoError(t, os.WriteFile(filepath.Join(s.snapDir, other), nil, 0o600))
			}
			require.NoError(t, c.change(s))
			before, err := vfs.OS.ReadDir(s.snapDir)
			require.NoError(t, err)
			want := slices.DeleteFunc(before, func(name string) bool {
				rest, isReplaced := strings.CutPrefix(name, "replaced.")
				return isReplaced && !slices.Contains(c.kept, rest)
			})
			for range 2 {
				require.NoError(t, s.PurgeReplaced())
				got, err := vfs.OS.ReadDir(s.snapDir)
				require.NoError(t, err)
				assert.Equal(t, want, got)
			}
			for _, kept := range c.kept {
				assert.FileExists(t, filepath.Join(s.snapDir, "replaced."+kept))
			}
		})
	}
}
