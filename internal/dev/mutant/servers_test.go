//go:build mutants

package mutant

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// TestServersSeeTheirBugs activates each bug that the simulation cannot find. The corresponding
// test of a real server must then fail. Each test has three attempts, because some bugs have an
// effect only by chance.
func TestServersSeeTheirBugs(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "server.test")
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-tags", "mutants", "-c", "-o", binary, "zebu/server").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	fails := func(b Bug, test string) bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, binary, "-test.short", "-test.run", "^"+test+"$")
		cmd.Dir, cmd.Env = filepath.Join("..", "..", "..", "server"), os.Environ()
		if b != None {
			cmd.Env = append(cmd.Env, "ZEBU_MUTANT="+b.String())
		}
		return cmd.Run() != nil
	}
	for b, test := range InServers {
		if fails(None, test) {
			t.Errorf("%s fails without a bug", test)
		}
		seen := false
		for attempt := 0; attempt < 3 && !seen; attempt++ {
			seen = fails(b, test)
		}
		if !seen {
			t.Errorf("%s does not see %v", test, b)
		}
	}
}
