package configcheck

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDataInPrivateTmp(t *testing.T) {
	const shared = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 22 0:30 / /tmp rw - tmpfs tmpfs rw\n"
	const private = shared +
		"31 30 0:30 /systemd-private-1f-zebu.service-Ab/tmp /tmp rw - tmpfs tmpfs rw\n" +
		"32 31 8:1 /srv/data /tmp/bound rw - ext4 /dev/sda1 rw\n"
	for dir, want := range map[string]bool{
		"/tmp":           true,
		"/tmp/zookeeper": true,
		"/tmp/bound/a":   false,
		"/tmp2":          false,
		"/var/lib/zebu":  false,
	} {
		if isInPrivateTmp(dir, private) != want || isInPrivateTmp(dir, shared) {
			t.Errorf("%s: want %t with PrivateTmp, and false without", dir, want)
		}
	}
}

// TestUnitSharesTmp checks that dataDir=/tmp/zookeeper works with the packaged unit.
func TestUnitSharesTmp(t *testing.T) {
	unit, err := os.ReadFile("../../dist/linux/zebu.service")
	require.NoError(t, err)
	writable := false
	for line := range strings.Lines(string(unit)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "PrivateTmp", "DynamicUser", "TemporaryFileSystem":
			t.Errorf("%s hides /tmp", key)
		case "ReadWritePaths":
			writable = writable || strings.Contains(value, "-/tmp ")
		}
	}
	assert.True(t, writable, "/tmp is not writable")
}
