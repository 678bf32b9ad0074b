package process

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/conf/etcdflags"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/logspool"
	"zebu/internal/security/audit"
	"zebu/internal/sys/exit"
	"zebu/internal/text/terminal"
)

// openLog returns the logger, which writes to standard error, and its level, which can be changed
// at run time.
func openLog(f LogFlags) (*zap.Logger, *zap.AtomicLevel, error) {
	level, err := zap.ParseAtomicLevel(f.Level)
	if err != nil {
		err = fmt.Errorf("--log-level %s: expected debug, info, warn or error", f.Level)
		return nil, nil, exit.With(exit.Invalid, err)
	}
	encoder, err := logEncoder(f.Format)
	if err != nil {
		return nil, nil, err
	}
	if logsToJournal() {
		encoder = journalEncoder{encoder}
	}
	return newLog(encoder, os.Stderr, level), &level, nil
}

// openEtcdLog returns the logger of the flags --log-*. Its files stay open until the process ends.
func openEtcdLog(f *etcdflags.Flags) (*zap.Logger, *zap.AtomicLevel, error) {
	level, err := zap.ParseAtomicLevel(f.LogLevel)
	if err != nil {
		return nil, nil, exit.With(exit.Invalid, fmt.Errorf("--log-level: %w", err))
	}
	encoder, err := logEncoder(f.LogFormat)
	if err != nil {
		return nil, nil, err
	}
	if f.LogFormat == "json" { // with etcd's keys: level, ts, caller and msg
		c := zap.NewProductionEncoderConfig()
		c.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000000Z0700")
		encoder = zapcore.NewJSONEncoder(c)
	}
	var outputs []string
	for _, name := range f.LogOutputs {
		if name == "default" || name == "systemd/journal" {
			name = "stderr"
		}
		outputs = append(outputs, name)
	}
	if slices.Equal(outputs, []string{"stderr"}) && logsToJournal() {
		encoder = journalEncoder{encoder}
	}
	out, _, err := zap.Open(outputs...)
	if err != nil {
		return nil, nil, exit.With(exit.Invalid, fmt.Errorf("--log-outputs: %w", err))
	}
	return newLog(encoder, out, level, zap.AddCaller()), &level, nil
}

// newLog returns a logger that does not block if w does. Only audit lines wait for w.
func newLog(
	encoder zapcore.Encoder, w io.Writer, level zap.AtomicLevel, o ...zap.Option,
) *zap.Logger {
	out := logspool.New(w)
	log := zap.New(audit.Core{
		Core:     zapcore.NewCore(encoder, memberIDWriter{logWriter{out}}, level),
		Lossless: zapcore.NewCore(encoder, logWriter{zapcore.AddSync(out.Lossless())}, level),
	}, o...)
	out.Dropped = func(lines int) {
		log.Warn("dropped log lines while the log was not writable", zap.Int("droppedLines", lines))
	}
	return log
}

// logEncoder returns the encoder for a log format.
func logEncoder(format string) (zapcore.Encoder, error) {
	switch format {
	case "console":
		c := zap.NewDevelopmentEncoderConfig()
		c.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02 15:04:05.000")
		c.CallerKey = ""
		return zapcore.NewConsoleEncoder(c), nil
	case "json":
		c := zap.NewProductionEncoderConfig()
		c.TimeKey, c.EncodeTime = "time", zapcore.RFC3339NanoTimeEncoder
		return zapcore.NewJSONEncoder(c), nil
	}
	err := fmt.Errorf("--log-format %s: expected console or json", format)
	return nil, exit.With(exit.Invalid, err)
}

// logWriter escapes control characters, because names and data from clients may contain sequences
// that control a terminal.
type logWriter struct{ zapcore.WriteSyncer }

func (w logWriter) Write(line []byte) (int, error) {
	if _, err := w.WriteSyncer.Write(terminal.Printable(line)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// memberIDWriter writes the long ids of members of 'zebu etcd' in hexadecimal, as etcdctl does. The
// packages that log them do not know which command runs. Programs read the fields, so a field such
// as "leader" stays a number, and "leaderHex" is added.
type memberIDWriter struct{ zapcore.WriteSyncer }

// longIDField matches a field with such an id, in both formats of the log.
var longIDField = regexp.MustCompile(`"(id|myid|server|leader|from|to)": ?(\d{13,18})\b`)

func (w memberIDWriter) Write(line []byte) (int, error) {
	if !hasLongNumber(line) { // the patterns would take most of the time of logging
		return w.WriteSyncer.Write(line)
	}
	text := longIDField.ReplaceAllStringFunc(string(line), func(field string) string {
		match := longIDField.FindStringSubmatch(field)
		id, _ := strconv.ParseInt(match[2], 10, 64) // the pattern has checked it
		return fmt.Sprintf(`%s,"%sHex":"%#x"`, field, match[1], id)
	})
	if _, err := io.WriteString(w.WriteSyncer, journal.WithServerNames(text)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// hasLongNumber reports whether a line has as many digits in a row as the shortest long id.
func hasLongNumber(line []byte) bool {
	const shortest = 13
	digits := 0
	for _, c := range line {
		digits++
		if c < '0' || c > '9' {
			digits = 0
		}
		if digits == shortest {
			return true
		}
	}
	return false
}
