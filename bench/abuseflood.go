package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/proto"
	"zebu/test/harness/peers"
)

const (
	floodPath  = "/flood"
	floodNodes = 50_000    // children of a long list, and keys of a large range
	floodValue = 1_000_000 // bytes of a large value
	floodPause = 20 * time.Millisecond
)

// flood is a client that sends one kind of request as fast as it can.
type flood struct {
	name, title, method string
	extra               bool // it runs only if it is named
	depth               int  // requests in flight
	prepare             func(ctx context.Context, addr string) error

	// request returns the request with number n of a flood of the ZooKeeper API.
	request    func(n int) (proto.OpCode, record)
	perSession int // the session is closed after so many requests; 0 for never

	// call makes one request of a flood of the etcd API.
	call func(ctx context.Context, c *clientv3.Client) error
}

var floods = []*flood{
	{
		name:    "writes",
		title:   "Small writes",
		method:  "sets of 100 bytes",
		depth:   5000,
		prepare: createFloodNodes(0),
		request: setsOf(dataSize),
	},
	{
		name:    "lists",
		title:   "Long lists",
		method:  "lists of 50,000 children",
		depth:   100,
		prepare: createFloodNodes(floodNodes),
		request: func(int) (proto.OpCode, record) {
			return proto.OpGetChildren, &proto.PathWatchRequest{Path: floodPath}
		},
	},
	{
		name:    "ephemerals",
		title:   "Ephemeral nodes",
		method:  "sessions that create 20,000 ephemeral nodes and close",
		depth:   5000,
		prepare: createFloodNodes(0),
		// Apache ZooKeeper cannot close a session whose paths have more than 1 MB.
		perSession: 20_000,
		request: func(int) (proto.OpCode, record) {
			return proto.OpCreate, floodChild(proto.EphemeralSequential)
		},
	},
	{
		name:       "watches",
		title:      "Watches",
		method:     "sessions that watch 200,000 paths and close",
		depth:      5000,
		perSession: 200_000,
		request: func(n int) (proto.OpCode, record) {
			path := floodPath + "/" + strconv.Itoa(n)
			return proto.OpExists, &proto.PathWatchRequest{Path: path, Watch: true}
		},
	},
	{
		name:    "ranges",
		title:   "Large ranges",
		method:  "etcd ranges of 50,000 keys with 100 bytes each",
		depth:   16,
		prepare: putFloodKeys,
		call: func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Get(ctx, floodPath, clientv3.WithPrefix())
			return err
		},
	},
	// This flood comes last, because some disks stall for a while after its gigabytes.
	{
		name:    "values",
		title:   "Large values",
		method:  "sets of 1 MB",
		depth:   200,
		prepare: createFloodNodes(0),
		request: setsOf(floodValue),
	},
	{
		name:   "puts",
		title:  "Small puts",
		method: "etcd puts of 100 bytes",
		extra:  true,
		depth:  2000,
		call:   putsOf(dataSize),
	},
	{
		name:   "large-puts",
		title:  "Large puts",
		method: "etcd puts of 1 MB",
		extra:  true,
		depth:  200,
		call:   putsOf(floodValue),
	},
}

// floodData returns data that cannot be compressed.
var floodData = sync.OnceValue(func() []byte {
	b := make([]byte, floodValue)
	_, _ = rand.Read(b) // it never fails
	return b
})

func setsOf(size int) func(int) (proto.OpCode, record) {
	return func(int) (proto.OpCode, record) {
		data := floodData()[:size]
		return proto.OpSetData, &proto.SetDataRequest{Path: floodPath, Data: data, Version: -1}
	}
}

func putsOf(size int) func(context.Context, *clientv3.Client) error {
	return func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, floodPath, string(floodData()[:size]))
		return err
	}
}

func floodChild(mode proto.CreateMode) record {
	return &proto.CreateRequest{Path: floodPath + "/child-", ACL: openACL, Flags: mode}
}

func createFloodNodes(children int) func(context.Context, string) error {
	return func(ctx context.Context, addr string) error {
		p, err := dialPool(ctx, []string{addr}, 1)
		if err != nil {
			return err
		}
		defer p.close()
		if err := p.conns[0].makeNode(floodPath); err != nil {
			return err
		}
		return p.repeat(ctx, children, proto.OpCreate, floodChild(proto.PersistentSequential))
	}
}

func putFloodKeys(ctx context.Context, addr string) error {
	c, err := dialEtcd(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	puts := make([]clientv3.Op, 100)
	for first := 0; first < floodNodes; first += len(puts) {
		for i := range puts {
			key := fmt.Sprintf("%s/%08d", floodPath, first+i)
			puts[i] = clientv3.OpPut(key, string(floodData()[first+i:][:dataSize]))
		}
		if _, err := c.Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

// run floods a server on one connection until ctx ends, and counts the successful requests.
func (f *flood) run(ctx context.Context, addr string, answered *atomic.Int64) {
	for ctx.Err() == nil {
		var err error
		if f.call != nil {
			err = f.runEtcd(ctx, addr, answered)
		} else {
			err = f.runSession(ctx, addr, answered)
		}
		if err != nil {
			_ = wait(ctx, floodPause) // the loop checks ctx
		}
	}
}

func (f *flood) runEtcd(ctx context.Context, addr string, answered *atomic.Int64) error {
	c, err := dialEtcd(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	var callers sync.WaitGroup
	for range f.depth {
		callers.Go(func() {
			for ctx.Err() == nil {
				if f.call(ctx, c) == nil {
					answered.Add(1)
				} else {
					_ = wait(ctx, floodPause) // the loop checks ctx
				}
			}
		})
	}
	callers.Wait()
	return nil
}

// runSession floods a server with one session. It reads while it sends, because sending can block
// for long.
func (f *flood) runSession(ctx context.Context, addr string, answered *atomic.Int64) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	_ = c.nc.SetDeadline(time.Time{}) // if this fails, the next read fails as well
	c.in, c.r, c.w = make([]byte, loadBuffer), 0, 0
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, c.drop)
	total := f.perSession
	if total == 0 {
		total = math.MaxInt
	}
	inFlight := make(chan struct{}, f.depth)
	sender.Go(func() { f.send(ctx, c, total, inFlight) })
	for range total {
		frame, err := c.await()
		if err != nil {
			return err
		}
		code, _, err := c.checkReply(frame)
		if err != nil {
			return err
		}
		if code == proto.OK || code == proto.ErrNoNode { // the second one sets a watch
			answered.Add(1)
		}
		<-inFlight
	}
	_, err = c.await() // the session is closed
	return err
}

// send sends total requests, and closes the session. If a write fails, the reader sees that too.
func (f *flood) send(ctx context.Context, c *conn, total int, inFlight chan<- struct{}) {
	for n := range total {
		select {
		case inFlight <- struct{}{}:
		case <-ctx.Done():
			return
		}
		op, body := f.request(n)
		mark := c.begin(op)
		c.out = body.Append(c.out)
		c.end(mark)
		due := len(inFlight) == cap(inFlight) || len(c.out) >= loadBuffer
		if due && c.flush() != nil {
			return
		}
	}
	c.end(c.begin(proto.OpCloseSession))
	_ = c.flush()
}

// floodCommand is the process of a flood. It answers each line of its input with the number of
// successful requests, and ends with its input.
func floodCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "flood NAME ADDRESS CONNECTIONS",
		Hidden: true,
		Args:   cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			selected, err := selectFloods(args[:1])
			if err != nil {
				return err
			}
			connections, err := strconv.Atoi(args[2])
			if err != nil {
				return err
			}
			var all sync.WaitGroup
			defer all.Wait()
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			var answered atomic.Int64
			for range connections {
				all.Go(func() { selected[0].run(ctx, args[1], &answered) })
			}
			for lines := bufio.NewScanner(cmd.InOrStdin()); lines.Scan(); {
				fmt.Fprintln(cmd.OutOrStdout(), answered.Load())
			}
			return nil
		},
	}
}

// flooder is a running [floodCommand]. In this process, a flood would delay the quiet client.
type flooder struct {
	in   io.Writer
	out  io.Reader
	stop func()
}

func startFlooder(ctx context.Context, f *flood, addr string, connections int) (*flooder, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "abuse", "flood", f.name, addr, strconv.Itoa(connections))
	cmd.Stderr = os.Stderr
	peers.KillWithParent(cmd)
	p := &flooder{stop: sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // it may have ended with ctx
		_ = cmd.Wait()
	})}
	if p.in, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if p.out, err = cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	return p, cmd.Start()
}

// answered returns the number of the flood's successful requests so far.
func (p *flooder) answered() (n int64, err error) {
	if _, err = fmt.Fprintln(p.in); err == nil {
		_, err = fmt.Fscanln(p.out, &n)
	}
	if err != nil {
		return 0, fmt.Errorf("ask the flood for its count: %w", err)
	}
	return n, nil
}
