package etcd

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/proto/adminaction"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These servers have no AdminServer, so the commands use the local socket.

func zebuAt(e *peertest.Ensemble, id int, line string) (string, error) {
	return zebuOutput(e.T, append(strings.Fields(line), "--server", e.Member(id).Addr())...)
}

func mustOrder(e *peertest.Ensemble, id int, line string) string {
	e.T.Helper()
	out, err := zebuAt(e, id, line)
	require.NoError(e.T, err, "zebu %s: %s", line, out)
	return out
}

// readLongPath makes a request of 10,000 bytes. A limit of one byte refuses the second one.
func readLongPath(c *peertest.Client) error {
	_, _, err := c.Exists("/" + strings.Repeat("a", 10_000))
	return err
}

func awaitRead(t *testing.T, c *peertest.Client, want error) {
	t.Helper()
	wait.NoError(t, "the answer to a read", func() error {
		if err := readLongPath(c); err != want {
			return fmt.Errorf("got %v, want %v", err, want)
		}
		return nil
	})
}

func TestOrderedLimitAppliesOnAllMembers(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Start(1, 2, 3)
	alice, others := e.Connect(peertest.RecoveryLimit), e.Connect(peertest.RecoveryLimit)
	for _, c := range alice {
		require.NoError(t, c.AddAuth("digest", []byte("alice:secret")))
	}
	mustOrder(e, 1, "limit set --identity alice --bytes 1 --for 1h")
	for i := range alice {
		awaitRead(t, alice[i], zk.ErrAPIError)
		awaitRead(t, others[i], nil)
	}
	mustOrder(e, 2, "limit set --identity alice --bytes 1 --for 1s")
	awaitRead(t, alice[0], nil)

	// The commands come from the limited address too.
	mustOrder(e, 3, "limit set --address 127.0.0.1:5555 --bytes 1 --for 1h")
	leader := e.Leader()
	e.Kill(leader)
	e.Start(leader)
	e.AwaitServing(1, 2, 3)
	awaitRead(t, others[0], zk.ErrAPIError)
	kv := etcdClient(e, 3)
	get := func(ctx context.Context) error {
		_, err := kv.Get(ctx, strings.Repeat("k", 10_000))
		return err
	}
	wait.Until(t, "a refusal", func() bool { return get(t.Context()) == rpctypes.ErrTooManyRequests })
	assert.Contains(t, mustOrder(e, 1, "limit list"), "address 127.0.0.1")
	mustOrder(e, 1, "limit lift --address 127.0.0.1")
	awaitSuccess(t, "a get", get)
	for _, c := range e.Connect(peertest.RecoveryLimit) {
		awaitRead(t, c, nil)
	}
	assert.Contains(t, mustOrder(e, 1, "events --kind order"), "removed the rate limit for address 127.0.0.1")
}

func TestEndSessionFreesALock(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.Lines = append(e.Lines, "audit.enable=true")
	e.Start(1, 2, 3)
	holder := peertest.Connect(t, 10*time.Second, e.Member(1).Addr())
	holder.MustCreate("/lock", "", zk.FlagEphemeral)
	session := fmt.Sprintf("%#x", holder.SessionID())
	e.AwaitSameZxid()

	out, err := zebuAt(e, 2, "end-session /zookeeper")
	assert.Error(t, err)
	assert.Contains(t, out, "not an ephemeral node")
	assert.Contains(t, mustOrder(e, 2, "end-session -n /lock"), "1 ephemeral node: /lock")
	assert.NotContains(t, mustOrder(e, 2, "events"), "requested termination")
	out = mustOrder(e, 2, "end-session /lock")
	assert.Contains(t, out, "fencing token")
	assert.Contains(t, out, "Session "+session+" has expired")
	peertest.Connect(t, peertest.RecoveryLimit, e.Member(3).Addr()).MustCreate("/lock", "", 0)
	wait.Until(t, "the client to learn of the expiry", holder.Expired)
	for _, line := range []string{"operation=endSession", "terminated by an administrator"} {
		wait.Until(t, "the line "+line, func() bool {
			logs := e.Member(1).LogSinceStart() + e.Member(2).LogSinceStart() + e.Member(3).LogSinceStart()
			return strings.Contains(logs, line)
		})
	}
}

func TestOrdersBesideZooKeeper(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "3.9")
	e.StartWithLeader(3)
	const limit = "limit set --identity alice --requests 5 --for 1h"
	out, err := zebuAt(e, 1, limit)
	assert.Error(t, err)
	assert.Contains(t, out, "server 3, which this server follows, does not support admin actions")

	// ZooKeeper lets a client create the znode, but not with the ACL that makes it count.
	c := peertest.Connect(t, peertest.RecoveryLimit, e.Member(1).Addr())
	forged := `{"limits":[{"identity":"bob","requestsPerSecond":1,"until":99999999999999}]}`
	var acl []zk.ACL
	for _, a := range adminaction.ACL() {
		acl = append(acl, zk.ACL{Perms: a.Perms, Scheme: a.ID.Scheme, ID: a.ID.ID})
	}
	_, err = c.Create(adminaction.Path, []byte(forged), 0, acl)
	assert.Equal(t, zk.ErrInvalidACL, err)
	c.MustCreate(adminaction.Path, forged, 0)
	e.Kill(3)
	e.AwaitLeader(peertest.RecoveryLimit, e.Member(1), e.Member(2))
	e.Start(3)
	assert.Contains(t, mustOrder(e, 1, "limit list"), "No rate limits")

	assert.Contains(t, mustOrder(e, 1, limit), "Server 3 does not enforce admin actions")
	c = peertest.Connect(t, peertest.RecoveryLimit, e.Member(1).Addr())
	out, err = zebuAt(e, 1, fmt.Sprintf("end-session %#x", c.SessionID()))
	assert.Error(t, err)
	assert.Contains(t, out, "only if all members enforce admin actions. Server 3")
	e.Kill(3)
	e.Start(3)
	e.RequireSameData()
}
