package failover

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

const (
	// gridTimeout limits an etcd request in the grid. It is well above the pauses and the other
	// timeouts of the client, so that chance does not decide which of them ends first.
	gridTimeout = 15 * time.Second
	// settleLimit is how long the clients have to finish their requests and confirm their sessions.
	settleLimit = 30 * time.Second
)

// gridSessions are the timeouts of the sessions or leases that begin at each member.
var gridSessions = []time.Duration{holderSession, middleSession, longSession}

// owner is a client with a session or a lease. It knows all members, and stays with one until its
// connection ends. It takes a new session when it has lost one.
type owner struct {
	client
	name string
	// confirm returns nil when the ensemble has shown that the current session lives.
	confirm func() error

	lostConnections, failed, inFlight atomic.Int64
	lostSession                       atomic.Bool
}

// startGridLoad starts a probe and several owners for each member. The owner with the longest
// session also writes and reads.
func startGridLoad(c *cluster) *load {
	l := &load{c: c}
	for _, m := range c.members {
		probe := c.connect(m)
		if etcd, ok := probe.(etcdClient); ok {
			probe = etcdClient{etcd.Client, gridTimeout}
		}
		createKeys(probe)
		go l.probe(probe, m.id, ProbeInterval)
	}
	l.connected = time.Now()
	var writers []*owner
	for i := range c.members {
		for _, session := range gridSessions {
			o := c.newOwner(session, slices.Concat(c.members[i:], c.members[:i]))
			l.owners = append(l.owners, o)
			if session == longSession {
				writers = append(writers, o)
			}
		}
	}
	for _, o := range l.owners {
		retry(o.confirm)
	}
	value := make([]byte, 100)
	for _, o := range writers {
		go l.request(o, "write", func() error { return o.set(sharedKey, value) })
		go l.request(o, "read", func() error { return o.get(sharedKey) })
	}
	return l
}

// awaitPing returns 0.5 to 1.3 s after the owners with a [middleSession] have sent a ping.
//
// ZooKeeper's clients ping after each third of their session, and give up a connection that is
// silent for two thirds. At other moments, chance would decide whether they outlast a pause of 5 s.
// The random part puts a fault anywhere between two heartbeats or syncs of the servers.
func (l *load) awaitPing() {
	const period = middleSession / 3
	due := 500*ms + rand.N(800*ms)
	time.Sleep((period + due - time.Since(l.connected)%period) % period)
}

func (c *cluster) newOwner(session time.Duration, members []*member) *owner {
	o := &owner{name: fmt.Sprint(members[0].id, "-", session)}
	if c.ZooKeeper {
		o.holdSession(c, session, members)
	} else {
		o.holdLease(session, members)
	}
	return o
}

func (o *owner) loseConnection() {
	log.Printf("client %s has lost its connection", o.name)
	o.lostConnections.Add(1)
}

func (o *owner) loseSession(why string) {
	log.Printf("client %s has lost its session: %s", o.name, why)
	o.lostSession.Store(true)
}

func (o *owner) holdSession(ensemble *cluster, timeout time.Duration, members []*member) {
	connected := false
	c := ensemble.connectZooKeeper(timeout, members, func(e zk.Event) {
		if connected && e.State == zk.StateDisconnected {
			o.loseConnection()
		}
		if e.State == zk.StateExpired {
			o.loseSession("it has expired")
		}
		connected = e.State == zk.StateHasSession
		if connected {
			log.Printf("client %s is connected to %s", o.name, e.Server)
		}
	})
	o.client = c
	// It writes only if it must. Pings wait behind a write, so a slow one may cost the connection.
	o.confirm = func() error {
		key := holderKeys + "/" + o.name
		exists, _, err := c.Exists(key)
		if err == nil && !exists {
			_, err = c.Create(key, nil, zk.FlagEphemeral, openACL)
		}
		return err
	}
}

// holdLease does not spread its requests over the members, as etcd's client otherwise does.
// Chance would then decide how many leases and requests a fault hits.
func (o *owner) holdLease(ttl time.Duration, members []*member) {
	c := connectEtcd(members, grpc.WithDisableServiceConfig()) // gRPC's default is pick_first
	c.timeout = gridTimeout
	var lease atomic.Int64
	o.client = c
	o.confirm = func() error {
		ctx, cancel := context.WithTimeout(context.Background(), gridTimeout)
		defer cancel()
		id := lease.Load()
		_, err := c.KeepAliveOnce(ctx, clientv3.LeaseID(id))
		if id != 0 && errors.Is(err, rpctypes.ErrLeaseNotFound) {
			o.loseSession("it has expired")
		}
		return err
	}
	go o.watchConnection(c.ActiveConnection())
	go func() {
		for ; ; time.Sleep(slowInterval) {
			granted, err := c.Grant(context.Background(), int64(ttl.Seconds()))
			if err != nil {
				continue
			}
			lease.Store(int64(granted.ID))
			renewals, err := c.KeepAlive(context.Background(), granted.ID)
			check(err)
			for open := true; open; {
				_, open = <-renewals
			}
			lease.Store(0)
			o.loseSession("it was not renewed in time")
		}
	}()
}

func (o *owner) watchConnection(conn *grpc.ClientConn) {
	for {
		state := conn.GetState()
		conn.WaitForStateChange(context.Background(), state)
		if state == connectivity.Ready {
			o.loseConnection()
		}
	}
}

// request repeats a request, with one in flight at most.
func (l *load) request(o *owner, kind string, send func() error) {
	l.repeat(slowInterval, func() {
		o.inFlight.Add(1)
		defer o.inFlight.Add(-1)
		if err := send(); err != nil {
			log.Printf("a %s of client %s has failed: %v", kind, o.name, err)
			o.failed.Add(1)
		}
	})
}

// settle waits until the owners know the fate of their requests and sessions, and sets the figures.
// What is still open after [settleLimit] is lost.
func (l *load) settle(figures map[Figure]float64) {
	confirmed := make([]atomic.Bool, len(l.owners))
	for i, o := range l.owners {
		go func() {
			lives := within(settleLimit, func() bool { return o.confirm() == nil })
			confirmed[i].Store(lives)
		}()
	}
	end := time.Now().Add(settleLimit)
	for i, o := range l.owners {
		settled := func() bool { return confirmed[i].Load() && o.inFlight.Load() == 0 }
		within(time.Until(end), settled)
		if !confirmed[i].Load() {
			o.loseSession("it cannot be confirmed")
		}
	}
	var connections, sessions, failed int64
	for _, o := range l.owners {
		connections += o.lostConnections.Load()
		failed += o.failed.Load() + o.inFlight.Load()
		if o.lostSession.Load() {
			sessions++
		}
	}
	figures[Connections] = float64(connections)
	figures[Sessions] = float64(sessions)
	figures[Failed] = float64(failed)
}
