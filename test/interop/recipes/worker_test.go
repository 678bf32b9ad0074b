package recipes

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peers"
)

// Environment variables of a worker: its task, the servers, and the address of the resource.
const (
	workerTask     = "RECIPES_WORKER"
	workerServers  = "RECIPES_SERVERS"
	workerResource = "RECIPES_RESOURCE"
)

// workerTimeout is the session timeout of workers. The recipes are safe only if a round trip takes
// less than a sixth of it, even on a busy machine.
const workerTimeout = 6 * time.Second

// TestRecipesWorker is not a test. It is the process of a worker, which other tests kill and
// suspend. It reports each action to the resource and follows the answers.
func TestRecipesWorker(t *testing.T) {
	task := os.Getenv(workerTask)
	if task == "" {
		return // only startWorker sets the variable
	}
	conn, err := net.Dial("tcp", os.Getenv(workerResource))
	require.NoError(t, err)
	c, err := recipes.Connect(strings.Split(os.Getenv(workerServers), ","), recipes.Options{SessionTimeout: workerTimeout})
	require.NoError(t, err)
	w := &worker{conn: conn, in: bufio.NewScanner(conn), c: c}
	if _, err := w.request("pid %d", os.Getpid()); err != nil {
		t.Fatal(err)
	}
	ctx := context.Background()
	switch task {
	case "mutex", "unchecked":
		m := recipes.NewMutex(c, "/safety/mutex", recipes.LockOptions{})
		for err == nil {
			var l *recipes.Lease
			if l, err = m.Lock(ctx); err == nil {
				err = w.section(l.Context(), l.Token(), task == "unchecked")
				if released := l.Release(ctx); released != nil && !errors.Is(released, recipes.ErrLost) {
					err = released
				}
			}
		}
	case "election":
		e := recipes.NewElection(c, "/safety/election", recipes.ElectionOptions{})
		for err == nil {
			err = e.Run(ctx, func(ctx context.Context, token int64) error { return w.section(ctx, token, false) })
		}
	case "queue":
		err = w.consume(ctx)
	}
	t.Log(err) // usually because the resource has ended
}

type worker struct {
	conn net.Conn
	in   *bufio.Scanner
	c    *recipes.Client
}

// request sends a message to the resource and returns the answer.
func (w *worker) request(format string, args ...any) (string, error) {
	if _, err := fmt.Fprintf(w.conn, format+"\n", args...); err != nil {
		return "", err
	}
	if !w.in.Scan() {
		return "", net.ErrClosed
	}
	return w.in.Text(), nil
}

// section uses the resource for a while, or until the answer is not "stay". With ignoreLoss, it
// does not check whether it still has the lock.
func (w *worker) section(ctx context.Context, token int64, ignoreLoss bool) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	answer, err := w.request("enter %d", token)
	for n := 0; n < 10 && err == nil && answer != "fenced"; n++ {
		if answer == "stay" {
			n = 0
		}
		if ignoreLoss {
			<-tick.C
		} else {
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
			if ctx.Err() != nil {
				break
			}
		}
		answer, err = w.request("work %d", token)
	}
	if err == nil {
		_, err = w.request("leave %d", token)
	}
	return err
}

// consume takes and acknowledges items until there is an error.
func (w *worker) consume(ctx context.Context) error {
	q := recipes.NewQueue(w.c, "/safety/queue", recipes.QueueOptions{})
	for {
		item, err := q.Take(ctx)
		if err != nil {
			return err
		}
		if _, err := w.request("took %s %s", item.Data, item.Name()); err != nil {
			return err
		}
		switch err := item.Ack(ctx); {
		case err == nil:
			if _, err := w.request("acked %s %s", item.Data, item.Name()); err != nil {
				return err
			}
		case !errors.Is(err, recipes.ErrLost):
			return err
		}
	}
}

// startWorker starts a worker process, which runs until the end of the test.
func startWorker(t *testing.T, task, resource string, servers []string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestRecipesWorker$", "-test.timeout=10m")
	cmd.Env = append(os.Environ(), workerTask+"="+task, workerServers+"="+strings.Join(servers, ","), workerResource+"="+resource)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(peers.SIGCONT)
		_ = cmd.Process.Kill() // it may have ended already
		_ = cmd.Wait()
	})
	return cmd
}
