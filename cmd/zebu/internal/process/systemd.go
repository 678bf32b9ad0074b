package process

import (
	"context"
	"os"
	"strings"
	"syscall"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/internal/sys/sleep"
	"zebu/proto"
)

const (
	readyCheckInterval = 100 * time.Millisecond
	// quorumPatience is how long the start of a member waits for a quorum. Without a limit,
	// systemctl would block at the first member of a new ensemble, and so would a machine's boot.
	quorumPatience = 30 * time.Second
)

// notify sends a message to systemd, if that has started the process.
func notify(log *zap.Logger, message string) {
	if _, err := systemd.SdNotify(false, message); err != nil {
		log.Warn("cannot notify systemd", zap.Error(err))
	}
}

// notifyWhenReady tells systemd when the start of a server is complete.
func notifyWhenReady(ctx context.Context, s status.Source, log *zap.Logger) {
	if os.Getenv("NOTIFY_SOCKET") != "" {
		reportStart(ctx, s, func(message string) { notify(log, message) })
	}
}

// reportStart sends READY=1 when the server serves clients, or after quorumPatience. A member that
// synchronises with a leader is not ready, however long that takes, until that succeeds or fails.
func reportStart(ctx context.Context, s status.Source, send func(message string)) {
	start, ready := time.Now(), false
	for !s.Server().Serving {
		e := s.Ensemble()
		hasLeader := e != nil && e.State != proto.Looking
		if !ready && !hasLeader && time.Since(start) >= quorumPatience {
			ready = true
			send(systemd.SdNotifyReady + "\nSTATUS=waiting for a quorum")
		}
		if !sleep.For(ctx, readyCheckInterval) {
			return
		}
	}
	if ready {
		send("STATUS=")
		return
	}
	send(systemd.SdNotifyReady)
}

// explainSandbox returns the text of an error. It adds advice if the cause may be the sandbox of a
// systemd service, in which most directories look like those of a read-only file system.
func explainSandbox(err error) string {
	text := err.Error() // errors of the configuration keep only the text of their cause
	if os.Getenv("INVOCATION_ID") == "" || !strings.Contains(text, syscall.EROFS.Error()) {
		return text
	}
	return text + "\nA service with ProtectSystem=strict can write only to its ReadWritePaths. " +
		"If the directory is not among them, add it with 'systemctl edit'."
}
