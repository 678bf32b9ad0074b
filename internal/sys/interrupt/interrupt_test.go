//go:build unix

package interrupt

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSignalsEndTheContext(t *testing.T) {
	for set, signals := range map[Signals][]syscall.Signal{
		Stop:         {syscall.SIGINT, syscall.SIGTERM},
		StopOrHangup: {syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP},
		CtrlC:        {syscall.SIGINT},
	} {
		for _, sig := range signals {
			ctx, stop := Context(t.Context(), set)
			require.NoError(t, syscall.Kill(os.Getpid(), sig))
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
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-ctx.Done()
		stop()
		_, _ = os.Stdout.WriteString("caught")
		for range time.Tick(time.Millisecond) {
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		}
	}
	began := time.Now()
	out, err := child(t).Output()
	if took := time.Since(began); took < echoTime {
		t.Errorf("a copy of the signal ended the child after %v", took)
	}
	assert.Equal(t, "caught", string(out))
	assert.EqualError(t, err, "signal: terminated")
}

// This test has a child process too, so that no signal that is on its way meets another test.
func TestAgainEndsOnlyOnALaterSignal(t *testing.T) {
	if os.Getenv("INTERRUPT_CHILD") != "" {
		began := time.Now()
		ctx, _ := Again(context.Background(), Stop)
		for tick := time.Tick(time.Millisecond); ctx.Err() == nil; <-tick {
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		}
		if took := time.Since(began); took < echoTime {
			t.Errorf("a signal ended the context after %v", took)
		}
		return
	}
	if out, err := child(t).CombinedOutput(); err != nil {
		t.Errorf("the child ended with %v:\n%s", err, out)
	}
}

// child returns a command that runs the test again in a process of its own.
func child(t *testing.T) *exec.Cmd {
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=10s")
	cmd.Env = append(os.Environ(), "INTERRUPT_CHILD=1")
	return cmd
}
