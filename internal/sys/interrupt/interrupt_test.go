//go:build unix

package interrupt

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestSignalsEndTheContext(t *testing.T) {
	for set, signals := range map[Signals][]syscall.Signal{
		Stop:         {syscall.SIGINT, syscall.SIGTERM},
		StopOrHangup: {syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP},
		CtrlC:        {syscall.SIGINT},
	} {
		for _, sig := range signals {
			ctx, stop := Context(t.Context(), set)
			if err := syscall.Kill(os.Getpid(), sig); err != nil {
				t.Fatal(err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(10 * time.Second):
				t.Errorf("%v did not end the context of set %d", sig, set)
			}
			stop()
		}
	}
}

// The test runs itself as a child process, which sends itself signals until it dies.
func TestOnceLetsALaterSignalEndTheProcess(t *testing.T) {
	if os.Getenv("INTERRUPT_CHILD") != "" {
		ctx, stop := Once(context.Background(), Stop)
		defer stop()
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-ctx.Done()
		_, _ = os.Stdout.WriteString("caught")
		for range time.Tick(time.Millisecond) {
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		}
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=10s")
	child.Env = append(os.Environ(), "INTERRUPT_CHILD=1")
	out, err := child.Output()
	if string(out) != "caught" || err == nil || err.Error() != "signal: terminated" {
		t.Errorf("the child printed %q and ended with %v", out, err)
	}
}

// If this test fails, the second signal ends the process.
func TestOnceIgnoresACopyOfTheSignal(t *testing.T) {
	terminate := func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := Once(t.Context(), Stop)
	terminate()
	<-ctx.Done()
	stop()
	terminate()
}
