//go:build !unix

package process

import (
	"context"

	"go.uber.org/zap"
)

// toggleDebug only waits for ctx, because this system has no SIGUSR1.
func toggleDebug(ctx context.Context, _ zap.AtomicLevel, _ *zap.Logger) { <-ctx.Done() }

// surviveHangup does nothing, because this system has no SIGHUP.
func surviveHangup(context.Context, *zap.Logger) {}
