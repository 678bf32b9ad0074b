package lint

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// program is a main package with all that it imports, for rules that need types.
type program struct {
	packages []listedPackage
	files    *token.FileSet
	importer types.Importer
}

// listedPackage is a package as "go list" prints it.
type listedPackage struct {
	ImportPath string
	Dir        string
	Export     string // the file with the compiled package
	GoFiles    []string
	Deps       []string
}

func loadProgram(t *testing.T, main string) *program {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export",
		"-json=ImportPath,Dir,Export,GoFiles,Deps", main)
	list.Stderr = t.Output()
	out, err := list.Output()
	require.NoError(t, err, "go list")
	p := &program{files: token.NewFileSet()}
	exports := map[string]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var listed listedPackage
		err := d.Decode(&listed)
		require.NoError(t, err)
		p.packages = append(p.packages, listed)
		exports[listed.ImportPath] = listed.Export
	}
	p.importer = importer.ForCompiler(p.files, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	return p
}

// check returns the files of a package, and what their names refer to.
func (p *program) check(t *testing.T, listed listedPackage) ([]*ast.File, *types.Info) {
	t.Helper()
	var files []*ast.File
	for _, name := range listed.GoFiles {
		file, err := parser.ParseFile(p.files, filepath.Join(listed.Dir, name), nil, 0)
		require.NoError(t, err)
		files = append(files, file)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: p.importer}
	_, err := config.Check(listed.ImportPath, p.files, files, info)
	require.NoError(t, err)
	return files, info
}
