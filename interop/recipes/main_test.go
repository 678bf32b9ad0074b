package recipes

import (
	"os"
	"testing"

	"zebu/internal/dev/peertest"
)

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }
