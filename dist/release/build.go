package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// goSource is a main package, and the directory of the module that builds it.
type goSource struct{ name, module, pkg string }

var (
	zebuSource    = goSource{"zebu", ".", "./cmd/zebu"}
	etcdctlSource = goSource{"etcdctl", "test/harness/peers/etcd", "go.etcd.io/etcd/etcdctl/v3"}
)

// program is a compiled goSource.
type program struct {
	path     string
	binary   []byte
	licenses []byte // cover the program and all that it contains
}

func (r *release) build(s goSource, p platform) (*program, error) {
	path := filepath.Join(r.tmp, s.name+"-"+p.os+"-"+p.arch)
	args := []string{"build", "-trimpath", "-ldflags=-s -w", "-o", path, s.pkg}
	if _, err := r.runGo(s, p, args...); err != nil {
		return nil, err
	}
	binary, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	licenses, err := r.licenses(s, p)
	return &program{path, binary, licenses}, err
}

func (r *release) runGo(s goSource, p platform, args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir = filepath.Join(r.source, s.module)
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch)
	return output(cmd)
}

// output runs a command and returns its standard output. An error contains its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, &stderr)
	}
	return string(out), nil
}

// prepare sets the time, the version and the shared files. It builds and runs zebu for that.
func (r *release) prepare() (err error) {
	if r.time, err = sourceTime(r.source); err != nil {
		return err
	}
	zebu, err := r.build(zebuSource, platform{runtime.GOOS, runtime.GOARCH})
	if err != nil {
		return err
	}
	text, err := output(exec.Command(zebu.path, "version"))
	if err != nil {
		return err
	}
	match := regexp.MustCompile(`^zebu (\d+\.\d+\.\d+)`).FindStringSubmatch(text)
	if match == nil {
		return fmt.Errorf("no version in %q", text)
	}
	r.version = match[1]
	r.shared, err = r.documents(zebu.path)
	return err
}

// sourceTime returns SOURCE_DATE_EPOCH, or else the time of the last commit.
func sourceTime(dir string) (time.Time, error) {
	text := os.Getenv("SOURCE_DATE_EPOCH")
	if text == "" {
		var err error
		cmd := exec.Command("git", "-C", dir, "log", "-1", "--no-show-signature", "--format=%ct")
		if text, err = output(cmd); err != nil {
			return time.Time{}, fmt.Errorf("set SOURCE_DATE_EPOCH to build without Git: %w", err)
		}
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("SOURCE_DATE_EPOCH=%s: expected seconds since 1970", text)
	}
	return time.Unix(seconds, 0).UTC(), nil
}
