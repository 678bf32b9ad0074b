package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/internal/security/audit"
	"zebu/internal/sys/spool"
	"zebu/internal/sys/terminal"
)

type logFlags struct{ format, level string }

func (f *logFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "log-format", "console", "log format: console or json")
	cmd.Flags().StringVar(&f.level, "log-level", "info",
		"minimum log level: debug, info, warn or error; SIGUSR1 turns debug on and off")
}

// open returns the logger, which writes to standard error, and its level, which can be changed at
// run time.
func (f *logFlags) open() (*zap.Logger, zap.AtomicLevel, error) {
	level, err := zap.ParseAtomicLevel(f.level)
	if err != nil {
		return nil, level, &exitError{exitInvalid, fmt.Errorf("--log-level %s: expected debug, info, warn or error", f.level)}
	}
	encoder, err := logEncoder(f.format)
	if err != nil {
		return nil, level, err
	}
	return newLog(encoder, os.Stderr, level), level, nil
}

// newLog returns a logger that does not block if w does. Only audit lines wait for w.
func newLog(
	encoder zapcore.Encoder, w io.Writer, level zap.AtomicLevel, o ...zap.Option,
) *zap.Logger {
	out := spool.New(w)
	log := zap.New(audit.Core{
		Core:     zapcore.NewCore(encoder, logWriter{out}, level),
		Lossless: zapcore.NewCore(encoder, logWriter{zapcore.AddSync(out.Lossless())}, level),
	}, o...)
	out.Dropped = func(lines int) {
		log.Warn("the log could not be written for some time", zap.Int("droppedLines", lines))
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
	return nil, &exitError{exitInvalid, fmt.Errorf("--log-format %s: expected console or json", format)}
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
