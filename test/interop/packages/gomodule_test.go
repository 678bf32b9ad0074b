package packages

import (
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// gitHost puts the source into a new repository. It returns a function that runs scripts for which
// this repository is git.example.com/team/zebu.git. Git can use no network in these scripts.
func gitHost(t *testing.T) func(dir, script string) string {
	needInstalled(t, "git")
	host := t.TempDir()
	write(t, host+"/config", `[url "file://`+host+`/"]
		insteadOf = https://git.example.com/team/
	[protocol]
		allow = never
	[protocol "file"]
		allow = always
	[user]
		name = test
		email = test@example.com
	`)
	shell := func(dir, script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GIT_CONFIG_GLOBAL="+host+"/config")
		return output(t, cmd)
	}
	shell(source, `export GIT_DIR=`+host+`/zebu.git
		git init -q --bare -b main
		git --work-tree=. add -A
		git --work-tree=. commit -q -m source`)
	return shell
}

// codeBlock returns the first block of a language in a page of the manual.
func codeBlock(t *testing.T, page, language string) string {
	t.Helper()
	text := read(t, filepath.Join(source, "docs", page))
	match := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(text)
	require.NotNil(t, match, "%s has no %s block", page, language)
	return match[1]
}

// TestImportRecipes follows docs/recipes.md in another module.
func TestImportRecipes(t *testing.T) {
	shell, dir := gitHost(t), t.TempDir()
	server := peertest.StartServer(t, peertest.Zebu(t), peers.Config{Dir: t.TempDir()})
	write(t, dir+"/main.go", strings.ReplaceAll(codeBlock(t, "recipes.md", "go"), "localhost:2181", server.Addr))

	files := token.NewFileSet()
	examples, err := parser.ParseFile(files, source+"/recipes/example_test.go", nil, parser.ParseComments)
	require.NoError(t, err)
	for _, example := range doc.Examples(examples) {
		require.NotNil(t, example.Play, "Example%s is not a complete program", example.Name)
		var program strings.Builder
		require.NoError(t, format.Node(&program, files, example.Play))
		write(t, filepath.Join(dir, example.Name, "main.go"), program.String())
	}

	// The test has a module cache of its own, which gets its modules from this machine's.
	script := `export GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
		export GOMODCACHE=` + t.TempDir() + ` GOFLAGS="-modcacherw -trimpath" CGO_ENABLED=0
		go mod init example.com/app
	` + codeBlock(t, "recipes.md", "sh") + "go list -export ./...; go run ."
	contains(t, shell(dir, script), "example.com/app/TreeCache", "locked with the token")
}

func TestBuildFromGit(t *testing.T) {
	script := "git clone -q https://git.example.com/team/zebu.git; cd zebu; make build; bin/zebu version"
	contains(t, gitHost(t)(t.TempDir(), script), "zebu "+version(t))
}
