// Package admin implements the HTTP servers for operators: the commands of ZooKeeper's AdminServer
// (docs/protocol/administration.md#adminserver) and the Prometheus endpoint
// (docs/protocol/administration.md#metrics). Their data comes from packages status and
// internal/monitor/metrics.
//
// A client's address is always that of its socket. Headers such as X-Forwarded-For are ignored.
package admin

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/status"
	"zebu/internal/security/audit"
	"zebu/internal/sys/httpserver"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/httpaccess"
	"zebu/storage/backup"
)

const (
	headerTimeout = 10 * time.Second // time to receive the header of a request
	answerTimeout = 30 * time.Second // time to send an answer, or one part of a snapshot
	stopTimeout   = 5 * time.Second  // time to finish current answers when the server stops
	maxHeader     = 32 << 10         // size of a request's header in bytes
	maxConcurrent = 8                // commands that can run at the same time; others wait
)

// Node is what the routes need of a server in addition to its [status.Report].
type Node interface {
	backup.Source
	ID() proto.ServerID
	Journal() *journal.Journal
	// TransferLeadership makes another voter the leader. With [proto.NoServer], this server
	// chooses one. It returns the leader that this server knows afterwards, even with an error.
	TransferLeadership(ctx context.Context, to proto.ServerID) (proto.ServerID, error)
	// ShedConnections closes each connection with a probability in percent, and returns how many it
	// has closed. The sessions stay.
	ShedConnections(percentage int) int
	// AdminAction returns when this server obeys the order, and records an event. A refusal is an
	// error.
	AdminAction(
		ctx context.Context, r adminaction.Request, by audit.Caller,
	) (adminaction.Answer, error)
	// AdminActions returns the limits that apply now, and the sessions that are about to end.
	AdminActions() adminaction.List
	// SessionOf returns the owner of an ephemeral node.
	SessionOf(path string) (proto.SessionID, error)
}

// Options are the settings of [New]. Node, Report and Guard are required.
type Options struct {
	Node   Node
	Report *status.Report
	Log    *zap.Logger
	Level  *zap.AtomicLevel // without it, the command log_level does not exist

	Addr        string        // admin.serverAddress and admin.serverPort, for net.Listen
	CommandURL  string        // admin.commandURL; "/commands" if empty
	IdleTimeout time.Duration // admin.idleTimeout, between two requests of a connection
	Pprof       bool          // zebu.pprof: serve Go's profiles under /debug/pprof/
	ExportJVM   bool          // as in [MetricsOptions]
	// Guard decides who may use the routes that give or change data or settings.
	Guard *httpaccess.Guard
	// Console is served under /console/, unless it is nil.
	Console http.Handler

	NoSnapshot bool // admin.snapshot.enabled is false
	NoRestore  bool // admin.restore.enabled is false
	// RateInterval (admin.rateLimiterIntervalInMS) is the minimum time between two restore
	// commands. For snapshot commands it is a thousandth of that, as in ZooKeeper. 0 means five
	// minutes, and a negative value means no limit.
	RateInterval time.Duration
	// TempDir is the directory for snapshots that are about to be sent. If it is empty, the
	// system's directory is used.
	TempDir string
}

// Server is an HTTP server, created by [New] or [NewMetrics].
type Server struct {
	log      *zap.Logger
	name     string
	listener net.Listener
	http     *http.Server
}

// New returns an AdminServer and opens its port. Run serves the requests.
func New(o Options) (*Server, error) {
	return listen("AdminServer", o.Addr, o.Log, o.IdleTimeout, Handler(o))
}

// Handler returns the AdminServer's handler.
func Handler(o Options) http.Handler {
	o.CommandURL = "/" + strings.Trim(o.CommandURL, "/")
	if o.CommandURL == "/" {
		o.CommandURL = "/commands"
	}
	mux := http.NewServeMux()
	c := newCommands(o)
	mux.Handle(escapePath(o.CommandURL), c)
	mux.Handle(escapePath(o.CommandURL)+"/", c)
	c.handleBackups(mux)
	addReports(mux, o)
	addConsole(mux, o)
	addProfiles(mux, o)
	addRoster(mux, o)
	if o.CommandURL != metricsPath {
		addMetrics(mux, MetricsOptions{Report: o.Report, ExportJVM: o.ExportJVM})
	}
	return mux
}

// escapePath escapes a path for a link or for a ServeMux, which gives braces and spaces a meaning.
func escapePath(path string) string { return (&url.URL{Path: path}).EscapedPath() }

func listen(
	name, addr string, log *zap.Logger, idle time.Duration, h http.Handler,
) (*Server, error) {
	lc := net.ListenConfig{}
	ln, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if idle <= 0 {
		idle = 30 * time.Second
	}
	limits := httpserver.Limits{
		HeaderTimeout:  headerTimeout,
		IdleTimeout:    idle,
		MaxHeaderBytes: maxHeader,
	}
	return &Server{
		log:      log,
		name:     name,
		listener: sock.ReserveDescriptorsOnly(ln, log),
		http:     httpserver.New(h, log, limits),
	}, nil
}

// Addr returns the address on which the server listens.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Run serves requests until ctx is done. It then waits up to stopTimeout for current answers. It
// returns an error only if serving has failed.
func (s *Server) Run(ctx context.Context) error {
	s.log.Info(s.name+" started", zap.Stringer("address", s.Addr()))
	if err := httpserver.Run(ctx, s.http, s.listener, stopTimeout); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	return nil
}

// Close closes the port. It is for a server whose Run is never called.
func (s *Server) Close() error { return s.listener.Close() }
