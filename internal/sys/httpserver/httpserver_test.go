package httpserver

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l
}

// TestRunStops stops a server during a request, which ends only if the grace period allows it.
func TestRunStops(t *testing.T) {
	for grace, want := range map[time.Duration]string{time.Minute: "done", 0: ""} {
		ctx, stop := context.WithCancel(t.Context())
		finish := make(chan struct{})
		s := New(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			stop()
			select {
			case <-finish:
				io.WriteString(w, "done")
			case <-r.Context().Done():
			}
		}), nil, Limits{HeaderTimeout: time.Minute})
		if grace > 0 {
			s.RegisterOnShutdown(func() { close(finish) })
		}
		l, ended := listen(t), make(chan error, 1)
		go func() { ended <- Run(ctx, s, l, grace) }()
		var body []byte
		if response, err := http.Get("http://" + l.Addr().String()); err == nil {
			body, _ = io.ReadAll(response.Body)
			response.Body.Close()
		}
		if err := <-ended; err != nil || string(body) != want {
			t.Errorf("with a grace period of %v: answer %q, %v; want %q", grace, body, err, want)
		}
	}
}

func TestRunReportsFailedListener(t *testing.T) {
	l := listen(t)
	l.Close()
	s := New(http.NotFoundHandler(), nil, Limits{HeaderTimeout: time.Minute})
	assert.ErrorIs(t, Run(t.Context(), s, l, time.Minute), net.ErrClosed)
}

func TestSilentClientIsDisconnected(t *testing.T) {
	l := listen(t)
	s := New(http.NotFoundHandler(), nil, Limits{HeaderTimeout: time.Millisecond})
	go s.Serve(l)
	defer Stop(t.Context(), s)
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	_, err = io.ReadAll(c)
	assert.NoError(t, err)
}
