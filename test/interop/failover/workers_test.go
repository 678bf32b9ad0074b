package failover

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"zebu/test/harness/peertest"
)

// goDriver is the driver for go-zookeeper; failover_test.go describes it.
type goDriver struct {
	workers map[string]*goWorker
	holders atomic.Int32
	problem atomic.Pointer[string] // the first one
}

type goWorker struct {
	conn              *zk.Conn
	increments, turns atomic.Int64
	closing, closed   atomic.Bool
	running           sync.WaitGroup
}

func (d *goDriver) Do(line string) (string, error) {
	command, addr, _ := strings.Cut(line, " ")
	switch command {
	case "open":
		if err := d.open(addr); err != nil {
			return "", err
		}
	case "close":
		if err := d.workers[addr].close(); err != nil {
			return "", err
		}
	}
	if problem := d.problem.Load(); problem != nil {
		return *problem, nil
	}
	w := d.workers[addr]
	return fmt.Sprint(w.increments.Load(), w.turns.Load()), nil
}

func (d *goDriver) Close() {
	for _, w := range d.workers {
		w.closing.Store(true)
		w.conn.Close()
	}
}

func (d *goDriver) open(addr string) (err error) {
	w := new(goWorker)
	report := func(what any) { d.problem.CompareAndSwap(nil, new(fmt.Sprint(addr, " ", what))) }
	onEvent := func(e zk.Event) {
		if e.State == zk.StateDisconnected && !w.closed.Load() {
			report(e.State)
		}
	}
	w.conn, _, err = zk.Connect([]string{addr}, sessionTimeout,
		zk.WithEventCallback(onEvent), zk.WithLogger(peertest.QuietLogger{}))
	if err != nil {
		return err
	}
	d.workers[addr] = w
	repeat := func(count *atomic.Int64, step func() error) {
		for tick := time.Tick(time.Millisecond); !w.closing.Load(); <-tick {
			if err := step(); err != nil {
				report(err)
				return
			}
			count.Add(1)
		}
	}
	w.running.Go(func() { repeat(&w.increments, w.increment) })
	w.running.Go(func() { repeat(&w.turns, func() error { return d.takeTurn(w) }) })
	return nil
}

func (w *goWorker) increment() error {
	_, err := w.conn.Set("/go-counter", nil, -1)
	return err
}

func (d *goDriver) takeTurn(w *goWorker) error {
	lock := zk.NewLock(w.conn, "/go-lock", peertest.WorldACL)
	if err := lock.Lock(); err != nil {
		return err
	}
	if d.holders.Add(1) != 1 {
		return errors.New("two hold the lock")
	}
	<-time.After(10 * time.Millisecond)
	d.holders.Add(-1)
	return lock.Unlock()
}

func (w *goWorker) close() error {
	w.closing.Store(true)
	ended := make(chan struct{})
	go func() {
		w.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(peertest.StepTimeout):
		return errors.New("a request or a watch gets no answer")
	}
	w.closed.Store(true)
	w.conn.Close()
	return nil
}
