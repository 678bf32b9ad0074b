package gateway

import (
	"fmt"
	"net"
	"net/http"
	"slices"
)

// Restrictions correspond to etcd's flags that limit what clients can do. The zero value limits
// nothing.
type Restrictions struct {
	// HTTPOnly has the addresses of the listeners that serve no gRPC (--listen-client-http-urls).
	// If there are any, the other listeners serve only gRPC.
	HTTPOnly []net.Addr
	// NoJSON leaves only probes, metrics and the version on HTTP (--enable-grpc-gateway=false).
	NoJSON bool
	// Hosts has the names that HTTP requests without TLS may use for this server
	// (--host-whitelist). "*" or an empty list allows all.
	Hosts []string
	// MetricsClientCerts makes [Server.ServeMetrics] check certificates like the other listeners.
	MetricsClientCerts bool
	// MaxLearners limits the number of learners (--max-learners), unless it is nil.
	MaxLearners *int
}

// protocols are the protocols that a listener serves.
type protocols uint8

const (
	grpcAndHTTP protocols = iota
	grpcOnly
	httpOnly
)

func (r *Restrictions) separatesHTTP() bool { return len(r.HTTPOnly) > 0 }

func (r *Restrictions) protocolsAt(addr net.Addr) protocols {
	isAddr := func(a net.Addr) bool { return a.String() == addr.String() }
	switch {
	case !r.separatesHTTP():
		return grpcAndHTTP
	case slices.ContainsFunc(r.HTTPOnly, isAddr):
		return httpOnly
	}
	return grpcOnly
}

// checkHost refuses requests without TLS whose Host header is not allowed. A web page can reach a
// local server under a name of its own, by changing the address of that name.
func (r *Restrictions) checkHost(next http.Handler) http.Handler {
	if len(r.Hosts) == 0 || slices.Contains(r.Hosts, "*") {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		host, _, err := net.SplitHostPort(request.Host)
		if err != nil {
			host = request.Host
		}
		if request.TLS == nil && !slices.Contains(r.Hosts, host) {
			refusal := fmt.Sprintf("the host %q is not allowed: add it to --host-whitelist", host)
			http.Error(w, refusal, http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, request)
	})
}
