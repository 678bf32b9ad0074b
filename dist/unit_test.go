package dist

import (
	"os"
	"strings"
	"testing"
)

// TestUnitHearsChildren checks that the start, which has no time limit, also ends if a script runs
// the server.
func TestUnitHearsChildren(t *testing.T) {
	unit, err := os.ReadFile("linux/zebu.service")
	if err != nil || !strings.Contains(string(unit), "\nNotifyAccess=all\n") {
		t.Errorf("no NotifyAccess=all: %v", err)
	}
}
