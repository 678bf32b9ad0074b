package process

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/internal/security/audit"
)

// Nobody reads the log for some time, and that happens twice.
func TestLogThatIsNotReadDropsAllButAuditLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		defer in.Close()
		encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "text"})
		log, lines := newLog(encoder, out, zap.NewAtomicLevel()), bufio.NewScanner(in)
		line := strings.Repeat("x", 32<<10-1)
		for round := range 2 {
			for range 1 + 128 + 10 { // one is being written, and 4 MiB wait
				log.Info(line)
			}
			audited := make(chan bool, 1)
			go func() {
				audit.New(log).Log(audit.Event{User: "alice"})
				audited <- true
			}()
			synctest.Wait()
			require.LessOrEqual(t, len(audited), 0, "round %d: the audit line does not wait", round)
			kept := 0
			for lines.Scan() && lines.Text() == line {
				kept++
			}
			next := lines.Text()
			if kept != 1+128 || !strings.Contains(next, "user=alice") {
				t.Fatalf("round %d: got %d lines and %.20q, want 129 and the audit line",
					round, kept, next)
			}
			lines.Scan()
			if !strings.Contains(lines.Text(), `"droppedLines": 10}`) {
				t.Fatalf("round %d: got %.80q, want a warning about 10 lines", round, lines.Text())
			}
			synctest.Wait()
		}
	})
}
