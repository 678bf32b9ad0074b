package daemon

import (
	"context"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/httpserver"
	"zebu/internal/sys/localsocket"
	"zebu/internal/sys/sleep"
	"zebu/server/admin"
)

const (
	socketInterval    = time.Second      // between two calls of [localSockets.update]
	socketIdleTimeout = 30 * time.Second // time to wait for a request
	socketStopTimeout = 2 * time.Second  // time to finish current answers when the server stops
)

const socketFailed = "cannot open the local socket; commands on this host need the AdminServer"

// localSockets serves the AdminServer's routes to root and the server's user. Each port for clients
// has a socket, so that a command finds one from any address that the user names.
type localSockets struct {
	log     *zap.Logger
	http    *http.Server
	names   func() []string
	open    map[string]net.Listener // nil for a name whose failure has been logged
	serving sync.WaitGroup
}

// openSockets returns nil if the sockets are off.
func (d *Daemon) openSockets(level *zap.AtomicLevel) *localSockets {
	if !d.cfg.Admin.Socket || !localsocket.Supported {
		return nil
	}
	limits := httpserver.Limits{HeaderTimeout: socketIdleTimeout, IdleTimeout: socketIdleTimeout}
	s := &localSockets{
		log:   d.log,
		http:  httpserver.New(admin.Handler(d.adminOptions(level)), d.log, limits),
		names: d.socketNames,
		open:  map[string]net.Listener{},
	}
	s.http.ConnContext = localsocket.ConnContext
	s.update()
	return s
}

func (d *Daemon) socketNames() (names []string) {
	addrs := []net.Addr{d.server.Addr(), d.server.SecureAddr()}
	if d.etcd != nil {
		for _, port := range d.etcd.clients {
			addrs = append(addrs, port.listener.Addr())
		}
	}
	for _, addr := range addrs {
		if tcp, ok := addr.(*net.TCPAddr); ok {
			names = append(names, localsocket.Name(tcp.AddrPort()))
		}
	}
	return names
}

// update follows a client port that a reconfiguration has moved, and tries again to get the names
// that another process has taken.
func (s *localSockets) update() {
	names := s.names()
	for name, l := range s.open {
		if l != nil && !slices.Contains(names, name) {
			_ = l.Close()
			delete(s.open, name)
		}
	}
	for _, name := range names {
		l, wasTried := s.open[name]
		if l != nil {
			continue
		}
		l, err := localsocket.Listen(name)
		s.open[name] = l
		if err == nil {
			s.serving.Go(func() { _ = s.http.Serve(l) }) // it ends when l is closed
		} else if !wasTried {
			s.log.Warn(socketFailed, zap.Error(err))
		}
	}
}

// run keeps the sockets open until ctx ends.
func (s *localSockets) run(ctx context.Context) {
	for sleep.For(ctx, socketInterval) {
		s.update()
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), socketStopTimeout)
	defer cancel()
	httpserver.Stop(stopping, s.http)
	s.serving.Wait()
}
