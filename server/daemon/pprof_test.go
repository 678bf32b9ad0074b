package daemon

import (
	"fmt"
	"io"
	"runtime"
	"runtime/pprof"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

func TestPprofFillsTheContentionProfiles(t *testing.T) {
	t.Cleanup(func() {
		runtime.SetMutexProfileFraction(0)
		runtime.SetBlockProfileRate(0)
	})
	for _, enabled := range []bool{false, true} {
		dir := t.TempDir()
		text := fmt.Sprintf("dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\n"+
			"admin.enableServer=false\nzebu.pprof=%t\n", dir, enabled)
		start(t, Options{Config: zoocfg.LoadMember(t, dir, 1, text), Log: zap.NewNop(), Out: io.Discard})
		assert.Equal(t, enabled, runtime.SetMutexProfileFraction(-1) > 0, "samples locks")
	}
	wait.Until(t, "samples in both profiles", func() bool {
		contend()
		return pprof.Lookup("mutex").Count() > 0 && pprof.Lookup("block").Count() > 0
	})
}

// contend makes goroutines wait for a lock.
func contend() {
	var mu sync.Mutex
	var all sync.WaitGroup
	for range 1000 {
		all.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			runtime.Gosched()
		})
	}
	all.Wait()
}
