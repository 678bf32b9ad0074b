package badgerfiles

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkedVersion is the version of Badger whose source this package was compared with.
const checkedVersion = "v4.9.6"

const beforeAnUpgrade = `Compare this package with the source of the new version:
  - manifest.go with its manifest.go;
  - table.go and entries.go with its table/builder.go and value.go;
  - memlog.go with its memtable.go, structs.go and txn.go;
  - hooks.go with its levels.go, manifest.go, db.go and txn.go. The linker does not compare the
    types of the names that go:linkname connects.
Check also what the documentation of package backend says about Badger's syncs and failed merges.
Then run ZEBU_TESTS=long go test ./storage/backend/..., and change checkedVersion.`

// TestBadgerVersion fails when go.mod selects another version of Badger, or replaces the module.
func TestBadgerVersion(t *testing.T) {
	const module = "github.com/dgraph-io/badger/v4"
	list := exec.CommandContext(t.Context(), "go", "list", "-m", module)
	list.Stderr = t.Output()
	out, err := list.Output()
	require.NoError(t, err, "%v", list)
	got := strings.TrimSpace(string(out))
	assert.Equal(t, module+" "+checkedVersion, got,
		"module, beforeAnUpgrade: %s", beforeAnUpgrade)
}
