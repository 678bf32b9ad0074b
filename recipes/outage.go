package recipes

import (
	"time"

	"github.com/go-zookeeper/zk"
)

const (
	outageGrace  = 900 * time.Millisecond // a leader election is not worth a message
	outageRepeat = time.Minute            // between the messages about one server
)

// outage reports why a client cannot connect. Its zero value means that the client is connected.
type outage struct {
	since    time.Time
	address  string               // of the last attempt
	reported map[string]time.Time // by address
}

// onAttempt is called before each attempt to connect, with the reason why the last one has failed.
func (o *outage) onAttempt(logger zk.Logger, address string, reason error) {
	failed := o.address
	o.address = address
	if o.since.IsZero() {
		o.since, o.reported = time.Now(), map[string]time.Time{}
	}
	if time.Since(o.since) >= outageGrace && time.Since(o.reported[failed]) >= outageRepeat {
		o.reported[failed] = time.Now()
		logger.Printf("recipes: no connection to ZooKeeper, retrying: %v", reason)
	}
}

// onResponse is called when a server has responded to the connect request.
func (o *outage) onResponse(logger zk.Logger) {
	if len(o.reported) > 0 {
		logger.Printf("recipes: connected to %s", o.address)
	}
	*o = outage{}
}
