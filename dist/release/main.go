// Command release builds zebu's archives, Linux packages, images and Helm chart. "make packages"
// runs it; docs/install.md describes the results.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	allPlatforms = "linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64"
	allFormats   = "archive deb rpm image chart"

	summary = "Coordination server that replaces Apache ZooKeeper and etcd"
)

// release is one run of this command.
type release struct {
	source, out, tmp string // directories
	formats          []string
	maintainer       string

	version string
	time    time.Time // the modification time of all files
	shared  []file    // documents, manual pages and completions, by their names below /usr/share
	sums    []string  // lines of SHA256SUMS
}

type platform struct{ os, arch string }

func main() {
	log.SetFlags(0)
	if err := run(); err != nil {
		log.Fatal("release: ", err)
	}
}

func run() error {
	var r release
	flag.StringVar(&r.source, "source", "../..", "root of zebu's source")
	flag.StringVar(&r.out, "out", "../../bin/packages", "directory for the results")
	flag.StringVar(&r.maintainer, "maintainer", "The zebu authors", "maintainer of .deb and .rpm")
	platformList := flag.String("platforms", "", "some of: "+allPlatforms+" (default all)")
	formatList := flag.String("formats", "", "some of: "+allFormats+" (default all)")
	flag.Parse()
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	platforms, err := parseSubset("platform", *platformList, allPlatforms)
	if err != nil {
		return err
	}
	if r.formats, err = parseSubset("format", *formatList, allFormats); err != nil {
		return err
	}
	if r.tmp, err = os.MkdirTemp("", "zebu-release-"); err != nil {
		return err
	}
	defer os.RemoveAll(r.tmp)
	if err := r.prepare(); err != nil {
		return err
	}
	for _, name := range platforms {
		system, arch, _ := strings.Cut(name, "/")
		if err := r.writePlatform(platform{system, arch}); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if slices.Contains(r.formats, "chart") {
		if err := r.writeChart(); err != nil {
			return err
		}
	}
	if len(r.sums) == 0 {
		return errors.New("nothing to build: deb, rpm and image need a Linux platform")
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(strings.Join(r.sums, "")), 0o644)
}

// parseSubset returns the words of list, which must be words of all. An empty list means all.
func parseSubset(what, list, all string) ([]string, error) {
	known, chosen := strings.Fields(all), strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, word := range chosen {
		if !slices.Contains(known, word) {
			return nil, fmt.Errorf("unknown %s %q: expected some of %s", what, word, all)
		}
	}
	return slices.DeleteFunc(known, func(word string) bool {
		return len(chosen) > 0 && !slices.Contains(chosen, word)
	}), nil
}

func (r *release) writePlatform(p platform) error {
	zebu, err := r.build(zebuSource, p)
	if err != nil {
		return err
	}
	for _, format := range r.formats {
		switch {
		case format == "archive":
			err = r.writeArchive(p, zebu)
		case p.os != "linux":
		case format == "deb" || format == "rpm":
			err = r.writePackage(format, p, zebu)
		case format == "image":
			err = r.writeImage(p, zebu)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", format, err)
		}
	}
	return nil
}

// create writes one result and records its checksum. The file gets its name when it is complete.
func (r *release) create(name string, write func(io.Writer) error) error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(r.out, "tmp."+name))
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	sum := sha256.New()
	if err := errors.Join(write(io.MultiWriter(f, sum)), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	r.sums = append(r.sums, fmt.Sprintf("%x  %s\n", sum.Sum(nil), name))
	fmt.Println(name)
	return os.Rename(f.Name(), filepath.Join(r.out, name))
}
