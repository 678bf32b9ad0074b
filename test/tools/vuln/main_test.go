package main

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/need"
)

const index = `[{"path":"example.test/module"}]`

func fileDatabase(t *testing.T, index string) string {
	dir := filepath.Join(t.TempDir(), "index")
	require.NoError(t, os.Mkdir(dir, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "modules.json"), []byte(index), 0o644))
	return "file://" + filepath.Dir(dir)
}

// fakeModule makes "go mod download" return an empty module, and returns its directory.
func fakeModule(t *testing.T) string {
	need.Unix(t, "a shell script")
	dir := t.TempDir()
	script := "#!/bin/sh\necho '{\"Dir\": \"" + dir + "\"}'\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

func TestFallsBackToTheModule(t *testing.T) {
	reports := filepath.Join(fakeModule(t), "data", "osv")
	require.NoError(t, os.MkdirAll(reports, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(reports, "GO-2020-0001.json"), nil, 0o644))
	var out strings.Builder
	require.NoError(t, run(&out, "file://"+t.TempDir(), []string{"echo", "scanned"}))
	require.Contains(t, out.String(), "scanned -db=file://"+reports)
}

func TestRunsOnlyWithADatabase(t *testing.T) {
	fakeModule(t)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/index/modules.json.gz" {
			http.NotFound(w, r)
			return
		}
		text := gzip.NewWriter(w)
		io.WriteString(text, index)
		text.Close()
	}))
	defer web.Close()
	const ran, leftOut = "scanned -db=", "*** LEFT OUT: govulncheck did not run"
	for database, want := range map[string]string{
		web.URL:                 ran,
		web.URL + "/missing":    leftOut,
		fileDatabase(t, index):  ran,
		fileDatabase(t, "[]"):   leftOut,
		"file://" + t.TempDir(): leftOut,
	} {
		var out strings.Builder
		err := run(&out, database, []string{"echo", "scanned"})
		if err != nil || !strings.Contains("\n"+out.String(), "\n"+want) {
			t.Errorf("%s: got %q and %v, want %q", database, &out, err, want)
		}
	}
}

func TestFindingsFail(t *testing.T) {
	if err := run(io.Discard, fileDatabase(t, index), []string{"false"}); err == nil {
		t.Error("got no error, want that of the command")
	}
}
