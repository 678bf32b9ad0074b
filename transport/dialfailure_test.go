package transport

import (
	"context"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/test/harness/memnet"
)

// startObservedMesh starts the mesh of server 2 in virtual time, and returns its warnings.
func startObservedMesh(
	t *testing.T, own proto.HostPort, dial sock.DialFunc, p Peer,
) *observer.ObservedLogs {
	core, logs := observer.New(zap.WarnLevel)
	m, err := StartMesh(t.Context(), MeshOptions{
		Net:              Net{Log: zap.New(core), DialContext: dial},
		ID:               2,
		Addrs:            []proto.HostPort{own},
		HandshakeTimeout: 5 * time.Second,
		ConnectTimeout:   5 * time.Second,
		Peers:            []Peer{p},
	})
	require.NoError(t, err)
	t.Cleanup(m.Close)
	return logs
}

func virtualAddr(t *testing.T) proto.HostPort {
	return proto.HostPort{Host: "127.0.0.1", Port: memnet.Ports(t, 1)}
}

func TestEachKindOfDialFailureIsLoggedOnce(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		lookup := &net.DNSError{Err: "no such host", Name: "zk1"}
		failures := []error{ // one per minute
			syscall.ECONNREFUSED, os.ErrDeadlineExceeded, syscall.EHOSTUNREACH, lookup,
			syscall.ECONNREFUSED, syscall.ECONNRESET,
		}
		begin := time.Now()
		dial := func(context.Context, string, string) (net.Conn, error) {
			return nil, failures[min(int(time.Since(begin)/time.Minute), len(failures)-1)]
		}
		peer := virtualAddr(t)
		logs := startObservedMesh(t, virtualAddr(t), dial, at(1, peer))
		memnet.Sleep(time.Duration(len(failures)) * time.Minute)

		want := []error{syscall.ECONNREFUSED, os.ErrDeadlineExceeded, lookup, syscall.ECONNRESET}
		require.Len(t, logs.All(), len(want))
		for i, line := range logs.All() {
			assert.Contains(t, line.ContextMap()["error"], want[i].Error())
		}
	})
}

// The server behind the firewall can dial its peer, but only the peer may open their connection.
func TestPeerThatDoesNotDialBackIsLogged(t *testing.T) {
	for name, isBlocked := range map[string]bool{"blocked": true, "open": false} {
		memnet.Run(t, name, func(t *testing.T) {
			own, peer := virtualAddr(t), virtualAddr(t)
			logs := startObservedMesh(t, own, nil, at(3, peer))
			memnet.Sleep(time.Minute)
			require.Len(t, logs.TakeAll(), 1, "warnings while the peer is down")

			dial := func(ctx context.Context, _, address string) (net.Conn, error) {
				if isBlocked {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return memnet.Dial(ctx, address)
			}
			m, err := StartMesh(t.Context(), MeshOptions{
				Net:              Net{DialContext: dial},
				ID:               3,
				Addrs:            []proto.HostPort{peer},
				HandshakeTimeout: time.Second,
				ConnectTimeout:   time.Second,
			})
			require.NoError(t, err)
			defer m.Close()
			memnet.Sleep(time.Minute)
			if !isBlocked {
				assert.Empty(t, logs.All())
				return
			}
			require.Len(t, logs.All(), 1)
			assert.Contains(t, logs.All()[0].ContextMap()["error"], "election port "+own.String())
		})
	}
}
