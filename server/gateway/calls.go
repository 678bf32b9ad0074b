package gateway

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// calls counts gRPC calls by method and status code. The metrics have the names that etcd's
// dashboards use.
type calls struct {
	methods      map[string]*call // the keys are full names; it is constant after the start
	metrics      *callMetrics
	readOnlyTxns *requestTimes
}

// call holds the counters of one method.
type call struct {
	labels   string
	started  atomic.Int64
	handled  [codes.Unauthenticated + 1]atomic.Int64
	handling lazyHistogram // may be nil
	requests *requestTimes // may be nil
	isUnary  bool
	// Only streams count their messages.
	received, sent atomic.Int64
}

// messages returns the numbers of messages. A unary call has one request, and one response unless
// it fails.
func (c *call) messages() (received, sent int64) {
	if c.isUnary {
		return c.started.Load(), c.handled[codes.OK].Load()
	}
	return c.received.Load(), c.sent.Load()
}

// runningCall is a call that has started.
type runningCall struct {
	*call
	requests *requestTimes
	since    time.Duration // after processStart
}

// processStart is a reference for times. time.Since reads one clock, but time.Now reads two.
var processStart = time.Now()

// addMethods registers the methods of all services.
func (c *calls) addMethods(services map[string]grpc.ServiceInfo) {
	c.methods, c.metrics = map[string]*call{}, newCallMetrics()
	c.readOnlyTxns = c.metrics.requestTimes("ReadonlyTxn")
	for service, info := range services {
		for _, m := range info.Methods {
			kind := "unary"
			switch {
			case m.IsClientStream && m.IsServerStream:
				kind = "bidi_stream"
			case m.IsServerStream:
				kind = "server_stream"
			case m.IsClientStream:
				kind = "client_stream"
			}
			labels := fmt.Sprintf("grpc_method=%q,grpc_service=%q,grpc_type=%q",
				m.Name, service, kind)
			c.methods["/"+service+"/"+m.Name] = &call{
				labels:   labels,
				isUnary:  kind == "unary",
				handling: c.metrics.handlingTimes(service, m.Name, kind),
				requests: c.metrics.requestTimes(requestType(service, m.Name)),
			}
		}
	}
}

// start counts the start of a call. The method must be registered. request is nil for a stream.
func (c *calls) start(method string, request any) runningCall {
	m := c.methods[method]
	m.started.Add(1)
	running := runningCall{m, m.requests, time.Since(processStart)}
	if txn, ok := request.(*pb.TxnRequest); ok && mvcc.ReadOnly(txn) {
		running.requests = c.readOnlyTxns
	}
	return running
}

func (c runningCall) ended(err error) {
	seconds := (time.Since(processStart) - c.since).Seconds()
	if c.handling != nil {
		c.handling().Observe(seconds)
	}
	c.requests.observe(seconds, err)
	code := codes.OK
	if err != nil {
		s, ok := status.FromError(err)
		if !ok {
			s = status.FromContextError(err)
		}
		code = min(s.Code(), codes.Unauthenticated)
	}
	c.handled[code].Add(1)
}

// write writes the counters in the text format of Prometheus.
func (c *calls) write(w io.Writer) error {
	var b strings.Builder
	names := slices.Sorted(maps.Keys(c.methods))
	b.WriteString("# HELP grpc_server_started_total Total number of RPCs started on the server.\n" +
		"# TYPE grpc_server_started_total counter\n")
	for _, name := range names {
		m := c.methods[name]
		fmt.Fprintf(&b, "grpc_server_started_total{%s} %d\n", m.labels, m.started.Load())
	}
	b.WriteString("# HELP grpc_server_handled_total Total number of RPCs completed on the " +
		"server, regardless of success or failure.\n" +
		"# TYPE grpc_server_handled_total counter\n")
	for _, name := range names {
		m := c.methods[name]
		for code := range m.handled {
			if n := m.handled[code].Load(); n > 0 || code == int(codes.OK) {
				fmt.Fprintf(&b, "grpc_server_handled_total{grpc_code=%q,%s} %d\n",
					codes.Code(code), m.labels, n)
			}
		}
	}
	c.writeMessages(&b, names)
	if _, err := io.WriteString(w, b.String()); err != nil {
		return err
	}
	return c.metrics.Write(w)
}

func (c *calls) writeMessages(b *strings.Builder, names []string) {
	const head = "# HELP grpc_server_msg_%[1]s_total Messages that the server has %[1]s.\n" +
		"# TYPE grpc_server_msg_%[1]s_total counter\n"
	var rest strings.Builder
	fmt.Fprintf(b, head, "received")
	fmt.Fprintf(&rest, head, "sent")
	for _, name := range names {
		m := c.methods[name]
		received, sent := m.messages()
		fmt.Fprintf(b, "grpc_server_msg_received_total{%s} %d\n", m.labels, received)
		fmt.Fprintf(&rest, "grpc_server_msg_sent_total{%s} %d\n", m.labels, sent)
	}
	b.WriteString(rest.String())
}
