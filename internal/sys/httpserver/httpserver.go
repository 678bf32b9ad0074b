// Package httpserver makes and stops the HTTP servers of all ports.
package httpserver

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"go.uber.org/zap"
)

// Limits protect a server from slow and idle clients. No limit applies to writing, because some
// answers are streams; their handlers set deadlines themselves.
type Limits struct {
	HeaderTimeout  time.Duration // limits the time to receive a request's header; it must be set
	RequestTimeout time.Duration // limits the time to receive a whole request, unless it is 0
	IdleTimeout    time.Duration // limits the time between two requests; 0 means RequestTimeout
	MaxHeaderBytes int           // 0 means 1 MiB
}

// New returns a server whose errors are warnings in log. If log is nil, they go to standard error.
func New(h http.Handler, log *zap.Logger, limits Limits) *http.Server {
	s := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: limits.HeaderTimeout,
		ReadTimeout:       limits.RequestTimeout,
		IdleTimeout:       limits.IdleTimeout,
		MaxHeaderBytes:    limits.MaxHeaderBytes,
	}
	if log != nil {
		s.ErrorLog, _ = zap.NewStdLogAt(log, zap.WarnLevel) // it fails only for an unknown level
	}
	return s
}

// Run serves l until ctx ends or l fails. Current requests then have the time grace to finish. Run
// returns an error only if l has failed.
func Run(ctx context.Context, s *http.Server, l net.Listener, grace time.Duration) error {
	serving, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		defer cancel()
		result <- s.Serve(l)
	}()
	<-serving.Done()
	stopping, cancelStop := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancelStop()
	Stop(stopping, s)
	if err := <-result; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Stop closes the listeners of s and waits for current requests. When ctx ends, it closes their
// connections.
func Stop(ctx context.Context, s *http.Server) {
	if s.Shutdown(ctx) != nil {
		_ = s.Close()
	}
}
