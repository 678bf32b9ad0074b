package process

import (
	"cmp"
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
	// quorumPatience is how long the start of a member waits for others. Without a limit,
	// systemctl would block at the first member of a new ensemble, and so would a machine's boot.
	quorumPatience = 30 * time.Second

	readyButWaiting = systemd.SdNotifyReady + "\nSTATUS=waiting for a quorum"
	readyButOpening = systemd.SdNotifyReady + "\nSTATUS=not serving yet; see the log"
	clearStatus     = "STATUS="
)

// notify sends a message to systemd, if that has started the process.
func notify(log *zap.Logger, message string) {
	if _, err := systemd.SdNotify(false, message); err != nil {
		log.Warn("cannot notify systemd", zap.Error(err))
	}
}

// reportLongWait sends READY=1 if done has not been called after quorumPatience.
func reportLongWait(send func(message string)) (done func()) {
	timer := time.AfterFunc(quorumPatience, func() { send(readyButOpening) })
	return func() {
		if !timer.Stop() {
			send(clearStatus)
		}
	}
}

// reportStart sends READY=1 when the server serves clients, or after quorumPatience. A transfer of
// history that is under way by then delays that until it succeeds or fails, however long it takes.
func reportStart(
	ctx context.Context, s status.Source, isReady func(status.Source) bool, send func(string),
) {
	start, ready := time.Now(), false
	var awaited proto.Millis
	for !isReady(s) {
		syncStart := cmp.Or(s.Ensemble(), &status.Ensemble{}).SyncStart
		switch {
		case time.Since(start) < quorumPatience:
			awaited = syncStart
		case !ready && (syncStart == 0 || syncStart != awaited):
			ready = true
			send(readyButWaiting)
		}
		if !sleep.For(ctx, readyCheckInterval) {
			return
		}
	}
	if ready {
		send(clearStatus)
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
