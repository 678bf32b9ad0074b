package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// routes says for each HTTP route who may use it. The keys are the package and the pattern, as it
// is written in the call of Handle or HandleFunc.
var routes = map[string]string{
	`server/admin escapePath(o.CommandURL)`:          "the guard, with the need of each command",
	`server/admin escapePath(o.CommandURL) + "/"`:    "the guard, with the need of each command",
	`server/admin "GET " + backup.Path + "position"`: "the guard",
	`server/admin "GET " + backup.Path + "snapshot"`: "the guard",
	`server/admin "GET " + backup.Path + "log"`:      "the guard",
	`server/admin "GET " + memberinfo.Path`:          "the guard",
	`server/admin "GET " + journal.Path`:             "the guard: all see servers, and its view decides about clients",
	`server/admin "GET " + traffic.Path`:             "the guard: its view decides",
	`server/admin "GET /zebu" + memberinfo.Path`:     "etcd's clients: it is only on their port",
	`server/gateway "/zebu/"`:                        "see admin.EtcdReports",
	`server/admin pprofPath + "/"`:                   "the guard",
	`server/admin consolePath + "/"`:                 "see server/console",
	`server/admin "GET /{$}"`:                        "everybody: a redirection",
	`server/admin "GET " + metricsPath`:              "everybody: metrics",
	`server/console "GET /{file...}"`:                "everybody: static files",
	`server/console "POST /api/" + name`:             "the guard, with the access of each call",
	`server/gateway "/v3/"`:                          "etcd's clients: this is their port",
	`server/gateway "/version"`:                      "everybody: the version",
	`server/gateway "/metrics"`:                      "everybody: metrics",
	`server/gateway "/health"`:                       "everybody: a health check",
	`server/gateway path`:                            "everybody: health checks",
	`server/discovery "GET " + pattern`:              "everybody: znodes that world:anyone may read",
}

// TestRoutesAreGuardedOrNot fails for a new HTTP route of the server until routes has it. It
// also fails for an HTTP server that bypasses package httpserver.
func TestRoutesAreGuardedOrNot(t *testing.T) {
	for _, path := range goFiles(t) {
		dir, _ := filepath.Rel(root, filepath.Dir(path))
		dir = filepath.ToSlash(dir)
		if strings.HasSuffix(path, "_test.go") ||
			dir == "lab/live" { // the lab has no server's data
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			if pattern := routePattern(n); pattern != "" && routes[dir+" "+pattern] == "" {
				t.Errorf("%s: the route %s is new. If it gives or changes data or settings, it "+
					"must call Guard.Admit. Then add it to the table in this test", path, pattern)
			}
			// Imported packages add /debug/vars and /debug/pprof/cmdline to the default mux.
			if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "DefaultServeMux" {
				t.Errorf("%s uses the default mux, which shows the command line", path)
			}
			literal, isLiteral := n.(*ast.CompositeLit)
			isServer := isLiteral && literal.Type != nil &&
				types.ExprString(literal.Type) == "http.Server"
			if isServer && dir != "internal/sys/httpserver" {
				t.Errorf("%s makes an http.Server itself: use package httpserver", path)
			}
			return true
		})
	}
}

// routePattern returns the pattern if n is a call of Handle or HandleFunc, and otherwise "".
func routePattern(n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) != 2 {
		return ""
	}
	if s, ok := call.Fun.(*ast.SelectorExpr); ok &&
		(s.Sel.Name == "Handle" || s.Sel.Name == "HandleFunc") {
		return types.ExprString(call.Args[0])
	}
	return ""
}
