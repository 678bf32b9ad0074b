// Package zoocfg writes the configuration files of a server for a test.
package zoocfg

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"zebu/conf"
)

// Write writes text as zoo.cfg into dir, and returns the path of the file.
func Write(tb testing.TB, dir, text string) string {
	tb.Helper()
	return writeFile(tb, dir, "zoo.cfg", text)
}

// WriteMember is like [Write], and also writes myid into dir.
func WriteMember(tb testing.TB, dir string, id int, text string) string {
	tb.Helper()
	writeFile(tb, dir, "myid", strconv.Itoa(id))
	return Write(tb, dir, text)
}

// WriteSettings writes a zoo.cfg into a new directory, which is also its dataDir. The settings are
// separated by white space.
func WriteSettings(tb testing.TB, settings string) string {
	tb.Helper()
	dir := tb.TempDir()
	lines := strings.Join(strings.Fields(settings), "\n")
	return Write(tb, dir, "dataDir="+filepath.ToSlash(dir)+"\n"+lines+"\n")
}

// LoadMember calls [WriteMember], and reads the configuration as a server does.
func LoadMember(tb testing.TB, dir string, id int, text string) *conf.Config {
	tb.Helper()
	c, err := conf.Load(conf.Options{File: WriteMember(tb, dir, id, text)})
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

func writeFile(tb testing.TB, dir, name, text string) string {
	tb.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}
