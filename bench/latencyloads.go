package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/proto"
	"zebu/test/harness/peers"
)

const (
	lockContenders = 10
	warmUpDepth    = 500 // writes in flight
)

//go:embed Mutex.java
var mutexSource []byte

// farCluster is an ensemble whose members reach each other through farHost.
type farCluster struct {
	*cluster
	turn      time.Duration
	jars      string
	leader    *peers.Member
	followers []*peers.Member
	etcd      *clientv3.Client // connected to a follower; nil without the etcd API
}

// start starts the servers and finds their roles. For ZooKeeper's API, it then writes for a while,
// so that Java compiles its code.
func (c *farCluster) start(
	ctx context.Context, in *instance, etcdAPI bool, warmUp time.Duration,
) (err error) {
	lines := slices.Concat(settings, []string{"quorumListenOnAllIPs=true"})
	opt := clusterOptions{lines: lines, etcdAPI: etcdAPI, far: true}
	if c.cluster, err = in.startCluster(ctx, opt); err != nil {
		return err
	}
	if etcdAPI {
		return c.connectEtcd(ctx)
	}
	if c.leader, err = c.CurrentLeader(); err != nil {
		return err
	}
	isLeader := func(m *peers.Member) bool { return m == c.leader }
	c.followers = slices.DeleteFunc(slices.Clone(c.Members), isLeader)
	for _, m := range c.Members {
		if err := writeFor(ctx, m.Addr(), warmUp/ensembleSize); err != nil {
			return err
		}
	}
	return nil
}

func (c *farCluster) connectEtcd(ctx context.Context) error {
	for _, m := range c.Members {
		client, err := dialEtcd(m.EtcdAddr())
		if err != nil {
			return err
		}
		c.onStop(func() { client.Close() })
		status, err := client.Status(ctx, m.EtcdAddr())
		if err != nil {
			return err
		}
		if status.Leader != status.Header.MemberId {
			c.etcd = client
			return nil
		}
	}
	return errors.New("there is no follower")
}

var setRoot = proto.SetDataRequest{Path: root, Data: make([]byte, dataSize), Version: -1}

// writeFor creates the root, and sets it with many writes in flight.
func writeFor(ctx context.Context, addr string, d time.Duration) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.drop()
	err = c.makeNode(root)
	for end := time.Now().Add(d); err == nil && time.Now().Before(end); {
		for i := 0; i < warmUpDepth && err == nil; i++ {
			err = c.send(proto.OpSetData, &setRoot)
		}
		for i := 0; i < warmUpDepth && err == nil; i++ {
			err = c.awaitSuccess()
		}
		err = errors.Join(err, ctx.Err())
	}
	return err
}

// awaitSuccess waits for the next reply or watch event, and returns the error code of a reply.
func (c *conn) awaitSuccess() error {
	frame, err := c.await()
	if err != nil {
		return err
	}
	code, _, err := c.checkReply(frame)
	if err == nil && code != proto.OK {
		return code
	}
	return err
}

// medianTime repeats an operation for one turn, and returns its median time in milliseconds.
// prepare, which may be nil, runs before each and does not count.
func (c *farCluster) medianTime(ctx context.Context, prepare, op func() error) (float64, error) {
	var times []float64
	for end := time.Now().Add(c.turn); time.Now().Before(end); {
		if prepare != nil {
			if err := prepare(); err != nil {
				return 0, err
			}
		}
		start := time.Now()
		if err := errors.Join(op(), ctx.Err()); err != nil {
			return 0, err
		}
		times = append(times, millis(time.Since(start)))
	}
	return median(times), nil
}

func (c *farCluster) timeRequest(
	ctx context.Context, addr string, op proto.OpCode, req record,
) (float64, error) {
	client, err := dial(addr)
	if err != nil {
		return 0, err
	}
	defer client.drop()
	return c.medianTime(ctx, nil, func() error { return client.do(op, req) })
}

func (c *farCluster) setAtFollower(ctx context.Context) (float64, error) {
	return c.timeRequest(ctx, c.followers[0].Addr(), proto.OpSetData, &setRoot)
}

func (c *farCluster) setAtLeader(ctx context.Context) (float64, error) {
	return c.timeRequest(ctx, c.leader.Addr(), proto.OpSetData, &setRoot)
}

func (c *farCluster) setFromAfar(ctx context.Context) (float64, error) {
	addr := fmt.Sprint(farHost, ":", c.followers[0].ClientPort)
	return c.timeRequest(ctx, addr, proto.OpSetData, &setRoot)
}

func (c *farCluster) sync(ctx context.Context) (float64, error) {
	return c.timeRequest(ctx, c.followers[0].Addr(), proto.OpSync, &proto.PathRequest{Path: root})
}

// watch measures from a set at one follower to its event at the other.
func (c *farCluster) watch(ctx context.Context) (float64, error) {
	writer, err := dial(c.followers[0].Addr())
	if err != nil {
		return 0, err
	}
	defer writer.drop()
	watcher, err := dial(c.followers[1].Addr())
	if err != nil {
		return 0, err
	}
	defer watcher.drop()
	prepare := func() error {
		if writer.lastReply != writer.xid {
			if err := writer.awaitSuccess(); err != nil {
				return err
			}
		}
		return watcher.do(proto.OpGetData, &proto.PathWatchRequest{Path: root, Watch: true})
	}
	return c.medianTime(ctx, prepare, func() error {
		if err := writer.send(proto.OpSetData, &setRoot); err != nil {
			return err
		}
		return watcher.awaitSuccess()
	})
}

// handOverLock returns how often per second Curator's lock changes hands.
func (c *farCluster) handOverLock(ctx context.Context) (rate float64, err error) {
	source := filepath.Join(c.dir, "Mutex.java")
	if err := os.WriteFile(source, mutexSource, 0o644); err != nil {
		return 0, err
	}
	args := []string{
		"-Dzebu.peers.level=ERROR", "-cp", peers.ClassPath(c.jars), source,
		fmt.Sprint(lockContenders), fmt.Sprint(2 * c.turn.Milliseconds()),
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "java", append(args, c.Addrs()...)...).CombinedOutput()
	if err == nil {
		_, result, _ := strings.Cut(string(out), "rate ")
		_, err = fmt.Sscan(result, &rate)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	return rate, nil
}

func (c *farCluster) put(ctx context.Context) (float64, error) {
	value := strings.Repeat("v", dataSize)
	return c.medianTime(ctx, nil, func() error {
		_, err := c.etcd.Put(ctx, "key", value)
		return err
	})
}

func (c *farCluster) get(ctx context.Context) (float64, error) {
	return c.medianTime(ctx, nil, func() error {
		_, err := c.etcd.Get(ctx, "key")
		return err
	})
}
