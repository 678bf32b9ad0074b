package treecopy

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"zebu/internal/client"
	"zebu/proto"
)

const (
	// batchBytes and batchOps limit the size of a transaction. batchBytes is half of the default of
	// jute.maxbuffer. batchOps limits how long the server is busy with one request.
	batchBytes = 512 << 10
	batchOps   = 500
	// maxAttempts is how often a request is sent if the connection breaks before the reply. The
	// number is limited because some requests break it every time, for example if the reply is
	// larger than jute.maxbuffer.
	maxAttempts = 3
	// closeTimeout is the time limit for closing a session.
	closeTimeout = 2 * time.Second
)

// Auth is an identity for ZooKeeper's addauth.
type Auth struct{ Scheme, Credentials string }

// zkStore is a path of a ZooKeeper cluster.
type zkStore struct {
	servers          string
	root             string
	reconnectTimeout time.Duration
	auths            []Auth
	dial             client.DialFunc // nil for plain text
	login            client.Login    // nil without SASL
	batch            int             // largest transaction in bytes; write lowers it
	guarded          bool            // changes fail if the node is not as it was compared

	borrowed    bool              // the caller owns the session, so it is never replaced
	unconfirmed func(changes int) // see PlanOptions

	c          atomic.Pointer[client.Client]
	queue      atomic.Pointer[changeQueue] // set by watch
	landmarks  landmarks[nodeMark]
	voters     voterCheck
	renewing   *semaphore.Weighted // a lock that a check can give up on
	events     sync.Map            // *client.Client -> the number of its forwarded events
	eventLoops sync.WaitGroup
}

// borrowZK returns a guarded store that uses an open session.
func borrowZK(c *client.Client, root string) *zkStore {
	z := &zkStore{root: root, batch: batchBytes, guarded: true, borrowed: true}
	z.c.Store(c)
	return z
}

// openZK connects to a ZooKeeper cluster and adds the identities.
func openZK(
	ctx context.Context, l Location, auths []Auth, reconnectTimeout time.Duration,
) (*zkStore, error) {
	z := &zkStore{
		servers:          strings.Join(l.Servers, ","),
		root:             l.Root,
		reconnectTimeout: reconnectTimeout,
		auths:            auths,
		login:            l.Login,
		batch:            batchBytes,
		renewing:         semaphore.NewWeighted(1),
	}
	z.dial = l.Dial
	if z.dial == nil && l.TLS != nil {
		dialer, err := l.TLS.load()
		if err != nil {
			return nil, &OptionError{fmt.Errorf("%v: %w", l, err)}
		}
		z.dial = dialer.DialContext
	}
	c, err := z.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("%v: %w", l, err)
	}
	z.c.Store(c)
	z.forwardEvents(c)
	return z, nil
}

func (z *zkStore) reserved(path string) bool {
	return z.session().Root() == "" && isReserved(join(z.root, path))
}

func (z *zkStore) accepts(path string) bool {
	return path == "/" || (!z.reserved(path) && client.CheckPath(path) == nil)
}

// isReserved reports whether a path is /zookeeper or below it.
func isReserved(abs string) bool {
	return abs == proto.SystemPath || strings.HasPrefix(abs, proto.SystemPath+"/")
}
