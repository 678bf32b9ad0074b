package health

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestServiceAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewService(false)
		waited := func(stopped <-chan struct{}) time.Duration {
			begin := time.Now()
			s.Await(stopped)
			return time.Since(begin)
		}
		if d := waited(nil); d != serviceWait {
			t.Errorf("waited for %v without service, expected %v", d, serviceWait)
		}
		time.AfterFunc(time.Millisecond, func() { s.Set(true) })
		if d := waited(nil); d != time.Millisecond {
			t.Errorf("waited for %v, and service began after 1 ms", d)
		}
		s.Set(true)
		if d := waited(nil); d != 0 {
			t.Errorf("waited for %v while clients are served", d)
		}
		s.Set(false)
		stopped := make(chan struct{})
		close(stopped)
		if d := waited(stopped); d != 0 {
			t.Errorf("waited for %v in a server that has stopped", d)
		}
	})
}

func TestServiceAwaitsElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewService(false)
		s.ExpectLeader()
		for _, want := range []time.Duration{electionWait, serviceWait} {
			begin := time.Now()
			s.Await(nil)
			if d := time.Since(begin); d != want {
				t.Errorf("waited for %v, expected %v", d, want)
			}
		}
	})
}
