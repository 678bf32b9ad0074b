package clients

import (
	"os"
	"testing"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

func TestMain(m *testing.M) {
	level.PackageNeedsAll()
	os.Exit(peertest.RunTests(m))
}
