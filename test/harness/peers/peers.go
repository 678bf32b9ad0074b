// Package peers starts the servers that tests compare zebu with, and that benchmarks measure:
// Apache ZooKeeper 3.9 from Maven, Apache ZooKeeper 3.8 from Debian, etcd, and zebu itself. Each
// runs in its own process, on free ports of 127.0.0.1. Only tests and benchmarks use this package.
package peers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
)

// Factory creates the commands that run one kind of server.
type Factory interface {
	// Name returns a short name for test names and reports.
	Name() string
	// Command returns the command that runs a server in the foreground. The server reads the
	// configuration file cfg. Properties are Java system properties, such as "zookeeper.x=y".
	Command(cfg string, properties []string) *exec.Cmd
}

// Java is a version of Apache ZooKeeper.
type Java struct {
	name      string
	java      string
	classPath string
	// Options are the options of the virtual machine. Benchmarks replace them to get a larger heap.
	Options []string
}

// smallVM are options for virtual machines that start fast and use little memory, because tests
// start dozens of them.
var smallVM = []string{"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"}

// Apache39 returns Apache ZooKeeper 3.9.7.
func Apache39(ctx context.Context) (*Java, error) {
	java, err := lookPath("java", "Apache ZooKeeper 3.9", "default-jdk-headless")
	if err != nil {
		return nil, err
	}
	jars, err := Jars(ctx)
	if err != nil {
		return nil, err
	}
	return &Java{
		name:      "apache-3.9.7",
		java:      java,
		classPath: ClassPath(jars),
		Options:   smallVM,
	}, nil
}

// OldReleases are the releases before 3.8 that zebu is tested with.
var OldReleases = []string{"3.4.6", "3.4.14", "3.5.9", "3.6.4", "3.7.2"}

// OldJars is [Jars] for the server of [OldApache].
func OldJars(ctx context.Context, version string) (string, error) {
	pom := fmt.Appendf(nil, oldPom, version)
	return fetchJars(ctx, "Apache ZooKeeper "+version, "apache-"+version, pom)
}

// OldApache returns a release of Apache ZooKeeper without its AdminServer and TLS.
func OldApache(ctx context.Context, version string) (*Java, error) {
	what, name := "Apache ZooKeeper "+version, "apache-"+version
	java, err := lookPath("java", what, "default-jdk-headless")
	if err != nil {
		return nil, err
	}
	jars, err := OldJars(ctx, version)
	return &Java{name: name, java: java, classPath: ClassPath(jars), Options: smallVM}, err
}

// debianJars are the jars that a 3.8 server needs, from Debian's packages zookeeper and
// libslf4j-java.
var debianJars = []string{
	"/usr/share/java/zookeeper.jar", "/usr/share/java/servlet-api.jar",
	"/usr/share/java/slf4j-simple.jar",
}

// Apache38 returns Apache ZooKeeper 3.8.0 from Debian 12.
func Apache38() (*Java, error) {
	java, err := lookPath("java", "Apache ZooKeeper 3.8", "default-jdk-headless")
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(debianJars[0]); err != nil {
		return nil, &Missing{
			What: "Apache ZooKeeper 3.8",
			Why:  "no " + debianJars[0] + " (Debian package zookeeper)",
		}
	}
	cp := debianJars[0]
	for _, j := range debianJars[1:] {
		cp += string(os.PathListSeparator) + j
	}
	options := append(slices.Clone(smallVM), "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS")
	return &Java{name: "apache-3.8.0", java: java, classPath: cp, Options: options}, nil
}

// Name implements [Factory].
func (j *Java) Name() string { return j.name }

// ClassPath returns the class path of the server. It also contains ZooKeeper's client library.
func (j *Java) ClassPath() string { return j.classPath }

// Command implements [Factory].
func (j *Java) Command(cfg string, properties []string) *exec.Cmd {
	args := append([]string(nil), j.Options...)
	for _, p := range properties {
		args = append(args, "-D"+p)
	}
	const mainClass = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
	args = append(args, "-cp", j.classPath, mainClass, cfg)
	return exec.Command(j.java, args...)
}

// Zebu is a built zebu binary.
type Zebu struct {
	Binary string
}

// Name implements [Factory].
func (z *Zebu) Name() string { return "zebu" }

// Command implements [Factory].
func (z *Zebu) Command(cfg string, properties []string) *exec.Cmd {
	args := []string{"server", cfg}
	for _, p := range properties {
		args = append(args, "-D"+p)
	}
	return exec.Command(z.Binary, args...)
}
