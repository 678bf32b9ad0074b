package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// readIndirectly are the fields that have an effect although no other package selects them.
var readIndirectly = []string{
	"DiscoveryPlace.Layout", // the struct is converted to a discovery.Place
	"Auth.DigestAlg",        // by Auth.DigestID

	// TLS.Options passes these on.
	"TLS.CRL", "TLS.CipherSuites", "TLS.KeyStore", "TLS.OCSP", "TLS.Protocols",
	"TLS.CRLFile", "TLS.ServerTrustStore",
}

// TestConfigIsHonoured checks that every key that package conf accepts has an effect: another
// package of the binary must read each field.
func TestConfigIsHonoured(t *testing.T) {
	program := loadProgram(t, "zebu/cmd/zebu")
	read := map[types.Object]bool{}
	for _, p := range program.packages {
		if strings.HasPrefix(p.ImportPath, "zebu/") && slices.Contains(p.Deps, "zebu/conf") {
			maps.Copy(read, fieldsRead(program.check(t, p)))
		}
	}
	conf, err := program.importer.Import("zebu/conf")
	require.NoError(t, err)
	fields := map[string]types.Object{}
	addFields(fields, conf.Scope().Lookup("Config").Type())
	require.GreaterOrEqual(t, len(fields), 90)
	for field, object := range fields {
		isListed := slices.Contains(readIndirectly, field)
		if !read[object] && !isListed {
			t.Errorf("nothing reads conf.%s: honour the key, or say in conf's table why it has "+
				"no effect", field)
		}
		if read[object] && isListed {
			t.Errorf("conf.%s is read now: take it off the list", field)
		}
	}
}

// fieldsRead returns the fields that files select, other than to assign to them.
func fieldsRead(files []*ast.File, info *types.Info) map[types.Object]bool {
	read := map[types.Object]bool{}
	assigned := map[ast.Expr]bool{}
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for _, left := range n.Lhs {
					assigned[left] = true
				}
			case *ast.SelectorExpr:
				if !assigned[n] {
					read[info.Uses[n.Sel]] = true
				}
			}
			return true
		})
	}
	return read
}

// addFields adds the exported fields of a struct of package conf, and of those that it contains.
func addFields(fields map[string]types.Object, typ types.Type) {
	if container, ok := typ.(interface{ Elem() types.Type }); ok {
		addFields(fields, container.Elem())
		return
	}
	named, ok := typ.(*types.Named)
	if !ok || named.Obj().Pkg().Path() != "zebu/conf" {
		return
	}
	s, ok := named.Underlying().(*types.Struct)
	if !ok {
		return
	}
	for field := range s.Fields() {
		if field.Exported() {
			fields[named.Obj().Name()+"."+field.Name()] = field
			addFields(fields, field.Type())
		}
	}
}

func parse(t *testing.T, path string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	return file
}
