package platforms

import (
	"fmt"
	"strings"
	"testing"
)

// TestARM64 runs an ensemble with members of both architectures. After a kill, each architecture
// opens the files of the other.
func TestARM64(t *testing.T) {
	needInstalled(t)
	qemu := debianRoot(t) + "/usr/bin/qemu-aarch64"
	arm, amd := zebuFor(t, "linux", "arm64"), zebuFor(t, "linux", "amd64")
	isolate(t, func() {
		config := map[int]string{}
		for id := 1; id <= 3; id++ {
			dir := t.TempDir()
			config[id] = dir + "/zoo.cfg"
			write(t, dir+"/myid", fmt.Sprint(id))
			write(t, config[id], serverConfig(id, dir)+threeMembers)
		}
		ledgers := bothAPIs("127.0.0.1", 3)

		step(t, "two members with arm64 elect a leader, and one with amd64 joins")
		second := start(t, qemu, arm, "server", config[2])
		third := start(t, qemu, arm, "server", config[3])
		await(t, amd, "cli", "--server", ledgers[0].addr, "sync", "/")
		first := start(t, amd, "server", config[1])
		crashUnderLoad(t, ledgers, func() {
			first.kill()
			second.kill()
			third.kill()
		})

		step(t, "each member changes its architecture")
		members := []*process{
			start(t, qemu, arm, "server", config[1]),
			start(t, amd, "server", config[2]),
			start(t, amd, "server", config[3]),
		}
		requireNoLossOnMembers(t, "127.0.0.1", ledgers)
		for _, m := range members { // one that cannot read its files would get the leader's
			if log := read(t, m.log); strings.Contains(log, `"event": "damage"`) {
				t.Errorf("a member has found damage, want none:\n%s", log)
			}
		}
		await(t, qemu, arm, "status", "--server", "127.0.0.1:2101,127.0.0.1:2102,127.0.0.1:2103")
	})
}
