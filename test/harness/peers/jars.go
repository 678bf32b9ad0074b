package peers

import (
	"context"
	"crypto/sha256"
	_ "embed" // for the POMs and the logging configuration below
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

//go:embed apache/pom.xml
var pom []byte

//go:embed apache/old.xml
var oldPom string

//go:embed curator/pom.xml
var curatorPom []byte

//go:embed dubbo/pom.xml
var dubboPom []byte

//go:embed kafka/pom.xml
var kafkaPom []byte

//go:embed spring/pom.xml
var springPom []byte

//go:embed jetcd/pom.xml
var jetcdPom []byte

//go:embed apache/logback.xml
var logback []byte

// mavenGoal copies the dependencies of a POM into a folder. The plugin's version is pinned, so that
// a filled Maven cache stays sufficient.
const mavenGoal = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"

// CacheDir returns the folder for downloads and builds that are kept between runs. It is
// $ZEBU_CACHE, or zebu in the user's cache directory.
func CacheDir() (string, error) {
	if d := os.Getenv("ZEBU_CACHE"); d != "" {
		return d, nil
	}
	d, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a cache directory: %w", err)
	}
	return filepath.Join(d, "zebu"), nil
}

// Jars returns the folder with the jars of Apache ZooKeeper 3.9. The first call downloads them with
// Maven and keeps them in the cache. The name in the cache depends on the POM. Several processes
// may call Jars at the same time.
func Jars(ctx context.Context) (string, error) {
	return fetchJars(ctx, "Apache ZooKeeper 3.9", "apache", pom)
}

// CuratorJars is [Jars] for Apache Curator and the ZooKeeper client that it uses.
func CuratorJars(ctx context.Context) (string, error) {
	return fetchJars(ctx, "Apache Curator", "curator", curatorPom)
}

// DubboJars is [Jars] for Apache Dubbo 3.
func DubboJars(ctx context.Context) (string, error) {
	return fetchJars(ctx, "Apache Dubbo", "dubbo", dubboPom)
}

// KafkaJars is [Jars] for the broker and the clients of Apache Kafka 3.9.
func KafkaJars(ctx context.Context) (string, error) {
	return fetchJars(ctx, "Apache Kafka", "kafka", kafkaPom)
}

// SpringJars is [Jars] for Spring Cloud Zookeeper.
func SpringJars(ctx context.Context) (string, error) {
	return fetchJars(ctx, "Spring Cloud Zookeeper", "spring", springPom)
}

// JetcdJars is [Jars] for jetcd, the client of etcd for Java.
func JetcdJars(ctx context.Context) (string, error) {
	return fetchJars(ctx, "jetcd", "jetcd", jetcdPom)
}

// JarsOf is [Jars] for the POM in a folder.
func JarsOf(ctx context.Context, dir string) (string, error) {
	pom, err := os.ReadFile(filepath.Join(dir, "pom.xml"))
	if err != nil {
		return "", err
	}
	return fetchJars(ctx, filepath.Base(dir), filepath.Base(dir), pom)
}

// fetchJars returns the folder with the jars that a POM lists. Errors contain what, and the
// folder's name begins with prefix.
func fetchJars(ctx context.Context, what, prefix string, pom []byte) (string, error) {
	cache, err := CacheDir()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(append(append([]byte(nil), pom...), logback...))
	dir := filepath.Join(cache, prefix+"-"+hex.EncodeToString(sum[:6]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	mvn, err := lookPath("mvn", what+"'s jars", "maven")
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", fmt.Errorf("make the cache directory: %w", err)
	}
	tmp, err := os.MkdirTemp(cache, prefix+"-tmp-")
	if err != nil {
		return "", fmt.Errorf("make the cache directory: %w", err)
	}
	defer os.RemoveAll(tmp)
	lib := filepath.Join(tmp, "lib")
	if err := os.MkdirAll(lib, 0o755); err != nil {
		return "", fmt.Errorf("make the cache directory: %w", err)
	}
	pomFile := filepath.Join(tmp, "pom.xml")
	files := map[string][]byte{pomFile: pom, filepath.Join(lib, "logback.xml"): logback}
	for name, text := range files {
		if err := os.WriteFile(name, text, 0o644); err != nil {
			return "", fmt.Errorf("prepare Maven: %w", err)
		}
	}
	cmd := exec.CommandContext(ctx, mvn, "-B", "-q", "-f", pomFile, mavenGoal,
		"-DoutputDirectory="+lib)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", &Missing{
			What: what + "'s jars",
			Why:  fmt.Sprintf("Maven failed: %v\n%s", err, out),
		}
	}
	if err := os.Rename(lib, dir); err != nil {
		if _, statErr := os.Stat(dir); statErr == nil {
			return dir, nil // another process was faster
		}
		return "", fmt.Errorf("keep %s's jars: %w", what, err)
	}
	return dir, nil
}

// ClassPath returns the Java class path for a folder from [Jars].
func ClassPath(jars string) string {
	return jars + string(os.PathListSeparator) + filepath.Join(jars, "*")
}

// Missing reports that a peer is not available on this machine.
type Missing struct {
	What string // the peer
	Why  string // what was not found
}

func (m *Missing) Error() string { return m.What + " is missing: " + m.Why }

// lookPath returns the path of a program that a peer needs.
func lookPath(program, peer, debianPackage string) (string, error) {
	p, err := exec.LookPath(program)
	if err != nil {
		return "", &Missing{
			What: peer,
			Why:  fmt.Sprintf("no %s on PATH (Debian package %s)", program, debianPackage),
		}
	}
	return p, nil
}
