// Command vuln runs govulncheck. If it cannot read the database, it uses the reports in the module
// golang.org/x/vulndb, which any Go module proxy serves. Without either, it says that it did not
// run: govulncheck alone takes an empty directory for a database without vulnerabilities.
//
//	vuln DATABASE COMMAND...
//
// COMMAND starts govulncheck, whose version is in tool.mod.
package main

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: vuln DATABASE COMMAND...")
	}
	if err := run(os.Stdout, os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func run(out io.Writer, database string, command []string) error {
	if err := probe(database); err != nil {
		fmt.Fprintf(out, "No database at %s: %v\n", database, err)
		dir, err := downloadReports()
		if err != nil {
			// "make release-check" looks for the beginning of this line.
			fmt.Fprintf(out, "*** LEFT OUT: govulncheck did not run: %v\n", err)
			return nil
		}
		fmt.Fprintf(out, "Using %s, which lacks reports after the date in its version.\n", dir)
		database = "file://" + filepath.ToSlash(dir)
	}
	cmd := exec.Command(command[0], append(command[1:], "-db="+database, "./...")...)
	cmd.Stdout, cmd.Stderr = out, out
	return cmd.Run()
}

// downloadReports returns a directory of reports, from which govulncheck builds its own index.
func downloadReports() (string, error) {
	const module = "golang.org/x/vulndb@latest"
	text, err := exec.Command("go", "mod", "download", "-json", module).Output()
	var result struct{ Dir, Error string }
	if err := cmp.Or(err, json.Unmarshal(text, &result)); err != nil {
		return "", fmt.Errorf("download %s: %w: %s", module, err, result.Error)
	}
	dir := filepath.Join(result.Dir, "data", "osv")
	if reports, _ := os.ReadDir(dir); len(reports) == 0 {
		return "", fmt.Errorf("%s has no reports", dir)
	}
	return dir, nil
}

// probe checks that the index of the database lists modules.
func probe(database string) error {
	index := strings.TrimRight(database, "/") + "/index/modules.json"
	if path, ok := strings.CutPrefix(index, "file://"); ok {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		return checkIndex(file)
	}
	web := http.Client{Timeout: time.Minute}
	response, err := web.Get(index + ".gz")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	text, err := gzip.NewReader(response.Body)
	if err != nil {
		return err
	}
	return checkIndex(text)
}

func checkIndex(text io.Reader) error {
	var modules []json.RawMessage
	if err := json.NewDecoder(text).Decode(&modules); err != nil {
		return fmt.Errorf("read the index: %w", err)
	}
	if len(modules) == 0 {
		return errors.New("the index is empty")
	}
	return nil
}
