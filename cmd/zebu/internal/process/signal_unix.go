//go:build unix

package process

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"go.uber.org/zap"
)

// surviveHangup logs SIGHUP until ctx ends. Operators and logrotate send it to services to mean
// "reload". In a terminal it means that the terminal is closed, so there it still ends the server.
func surviveHangup(ctx context.Context, log *zap.Logger) {
	if tty, err := os.OpenFile("/dev/tty", os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
		_ = tty.Close()
		return
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	defer signal.Stop(signals)
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			log.Warn("SIGHUP has no effect: restart the server to apply a changed configuration")
		}
	}
}

// toggleDebug switches the log level to debug and back whenever the process receives SIGUSR1, until
// ctx ends.
func toggleDebug(ctx context.Context, level zap.AtomicLevel, log *zap.Logger) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	defer signal.Stop(signals)
	usual := level.Level()
	if usual == zap.DebugLevel {
		usual = zap.InfoLevel
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		if level.Level() == zap.DebugLevel {
			level.SetLevel(usual)
		} else {
			level.SetLevel(zap.DebugLevel)
		}
		log.Info("log level changed", zap.Stringer("level", level))
	}
}
