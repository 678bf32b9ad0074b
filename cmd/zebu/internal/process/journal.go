package process

import (
	"bytes"
	"fmt"
	"os"

	"github.com/coreos/go-systemd/v22/journal"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"

	"zebu/internal/text/terminal"
)

// PrintError prints the error with which the process ends.
func PrintError(err error) {
	text := fmt.Appendln(nil, "zebu:", explainSandbox(err))
	if logsToJournal() {
		text = withPriority(journal.PriErr, text)
	}
	_, _ = terminal.Writer(os.Stderr).Write(text) // there is no other place to report this
}

// logsToJournal reports whether standard error is systemd's journal.
func logsToJournal() bool {
	is, _ := journal.StderrIsJournalStream() // false after an error
	return is
}

// withPriority puts a priority before each line of text. The journal removes it again.
func withPriority(p journal.Priority, text []byte) (marked []byte) {
	for line := range bytes.Lines(text) {
		marked = fmt.Appendf(marked, "<%d>%s", p, line)
	}
	return marked
}

// journalEncoder tells the journal the level of each entry.
type journalEncoder struct{ zapcore.Encoder }

// Clone implements [zapcore.Encoder].
func (j journalEncoder) Clone() zapcore.Encoder { return journalEncoder{j.Encoder.Clone()} }

// EncodeEntry implements [zapcore.Encoder].
func (j journalEncoder) EncodeEntry(e zapcore.Entry, f []zapcore.Field) (*buffer.Buffer, error) {
	b, err := j.Encoder.EncodeEntry(e, f)
	if err != nil {
		return nil, err
	}
	marked := withPriority(priorityOf(e.Level), b.Bytes())
	b.Reset()
	b.AppendBytes(marked)
	return b, nil
}

func priorityOf(level zapcore.Level) journal.Priority {
	switch level {
	case zapcore.DebugLevel:
		return journal.PriDebug
	case zapcore.InfoLevel:
		return journal.PriInfo
	case zapcore.WarnLevel:
		return journal.PriWarning
	default:
		return journal.PriErr
	}
}
