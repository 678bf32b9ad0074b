package loglimit

import (
	"testing"
	"time"
)

func TestLimiter(t *testing.T) {
	l := Limiter{Period: time.Minute}
	start := time.Unix(0, 0)
	expect := func(subject string, after time.Duration, skipped int, ok bool) {
		t.Helper()
		if s, o := l.Allow(subject, start.Add(after)); s != skipped || o != ok {
			t.Errorf("%s after %s: %d, %t, want %d, %t", subject, after, s, o, skipped, ok)
		}
	}
	expect("a", 0, 0, true)
	expect("a", time.Second, 0, false)
	expect("a", 59*time.Second, 0, false)
	expect("b", 59*time.Second, 0, true)
	expect("a", 60*time.Second, 2, true)
	for i := range 2 * maxSubjects {
		l.Allow(string(rune('A'+i)), start.Add(time.Minute))
	}
	if len(l.last) > maxSubjects+1 {
		t.Errorf("the limiter keeps %d subjects", len(l.last))
	}
}
