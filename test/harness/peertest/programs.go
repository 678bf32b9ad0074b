package peertest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"

	"zebu/test/harness/peers"
)

// RequirePeer fails the test if err is not nil. If err reports a missing peer, it skips the test
// instead, unless CI is set.
func RequirePeer(t *testing.T, err error) {
	t.Helper()
	if err == nil {
		return
	}
	var missing *peers.Missing
	if !errors.As(err, &missing) || os.Getenv("CI") != "" {
		t.Fatal(err)
	}
	t.Skip(err)
}

// Program returns the path of a program that the test needs; see [RequirePeer].
func Program(t *testing.T, name, debianPackage string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		why := "it is not in PATH (Debian package " + debianPackage + ")"
		RequirePeer(t, &peers.Missing{What: name, Why: why})
	}
	return path
}

// DebianPython is the interpreter that can import Debian's python3-kazoo.
const DebianPython = "/usr/bin/python3"

var importKazoo = sync.OnceValue(func() error {
	return exec.Command(DebianPython, "-c", "import kazoo").Run()
})

// Kazoo returns the command for a Python program that uses kazoo.
func Kazoo(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	if importKazoo() != nil {
		why := DebianPython + " cannot import it (Debian package python3-kazoo)"
		RequirePeer(t, &peers.Missing{What: "kazoo", Why: why})
	}
	return exec.Command(DebianPython, args...)
}

// compilers has a function for each Java source file that returns the folder with its classes.
var compilers sync.Map

// CompileJava returns the class path for a Java program: its classes and the libraries. It
// compiles each source file once for all tests of the package. Sources that it refers to may be in
// a folder among the libraries.
func CompileJava(t *testing.T, source, libraries string) string {
	t.Helper()
	Program(t, "java", "default-jdk-headless")
	javac := Program(t, "javac", "default-jdk-headless")
	compile, _ := compilers.LoadOrStore(source, sync.OnceValues(func() (string, error) {
		dir, err := os.MkdirTemp("", "interop-java-")
		if err != nil {
			return "", err
		}
		AtExit(func() { _ = os.RemoveAll(dir) })
		cmd := exec.Command(javac, "-J-XX:+UseSerialGC", "-J-XX:TieredStopAtLevel=1", "-nowarn",
			"-d", dir, "-cp", libraries, source)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("javac: %w\n%s", err, out)
		}
		return dir, nil
	}))
	classes, err := compile.(func() (string, error))()
	if err != nil {
		t.Fatal(err)
	}
	return classes + string(os.PathListSeparator) + libraries
}
