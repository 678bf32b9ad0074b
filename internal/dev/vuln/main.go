// Command vuln runs govulncheck if its database can be read, and else says that it did not run.
// govulncheck alone takes an empty directory for a database without vulnerabilities.
//
//	vuln DATABASE COMMAND...
//
// COMMAND starts govulncheck, whose version is in tool.mod.
package main

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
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
		// "make release-check" looks for the beginning of this line.
		fmt.Fprintf(out, "*** LEFT OUT: govulncheck did not run: no database at %s: %v\n",
			database, err)
		return nil
	}
	cmd := exec.Command(command[0], append(command[1:], "-db="+database, "./...")...)
	cmd.Stdout, cmd.Stderr = out, out
	return cmd.Run()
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
