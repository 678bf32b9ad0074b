package platforms

import (
	"regexp"
	"strings"
	"testing"

	"zebu/server/daemon"
)

const imageName = "zebu:" + daemon.Version

// TestEngines follows the section "Containers" of docs/install.md.
func TestEngines(t *testing.T) {
	needInstalled(t)
	image, archive, zebu := guestImage(t), packaged(t, "image"), zebuFor(t, "linux", "amd64")
	isolate(t, func() {
		g := newGuest(t, image, archive, zebu)
		g.boot(systemd)
		defer g.logOnFailure("journalctl -n 20; docker ps -aq | xargs -n 1 docker logs -n 20")

		g.sh("systemctl start docker")
		checkEngine(g, "docker", "")
		checkCompose(g)
		checkEngine(g, "podman", "--user 1000 --cap-drop ALL")
	})
}

// checkEngine runs a standalone server, and restarts it.
func checkEngine(g *guest, engine, flags string) {
	step(g.t, engine)
	g.sh(engine + " load -i /share/*.tar")
	flags += " --pull never --name one -p 127.0.0.1:2181:2181"
	g.sh(engine + " run -d " + flags + " " + imageName)
	g.await("zebu status")
	g.sh(engine+" exec one sh -ec 'zkCli.sh create /kept znode-data; cat /proc/1/status'",
		"Name:\tzebu\n", "Uid:\t1000\t")
	g.sh(engine + " stop one")
	g.sh(engine+" inspect -f 'exit code {{.State.ExitCode}}' one", "exit code 0\n")
	g.sh(engine + " start one")
	g.await("zebu status")
	g.sh("zebu cli get /kept", "znode-data")
	g.sh(engine + " rm -f one")
}

func checkCompose(g *guest) {
	step(g.t, "docker compose")
	g.write("compose.yaml", composeFile(g.t))
	g.sh("docker compose up --pull never --wait")
	g.sh("docker compose exec -T zoo1 zebu cli create /kept znode-data")

	step(g.t, "new containers find the data")
	g.sh("docker compose down; docker compose up --pull never --wait")
	g.sh("docker compose exec -T zoo3 zebu cli get /kept", "znode-data")
	g.sh("docker compose down")
}

// composeFile returns the manual's file, with the two services that it leaves to the reader.
func composeFile(t *testing.T) string {
	example := regexp.MustCompile("services:\n([^`]*)")
	match := example.FindStringSubmatch(read(t, source+"/docs/install.md"))
	if match == nil {
		t.Fatal("docs/install.md has no compose file, want one")
	}
	file := match[0]
	for _, id := range []string{"2", "3"} {
		file += strings.NewReplacer(
			" zoo1:", " zoo"+id+":",
			"/zoo1", "/zoo"+id,
			"ID: 1", "ID: "+id,
		).Replace(match[1])
	}
	return file
}
