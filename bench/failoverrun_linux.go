package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"zebu/test/harness/failover"
	"zebu/test/harness/peers"
)

const (
	largeRuns     = 3 // at the same time; each needs up to 4 GB of memory
	startInterval = 700 * time.Millisecond
	javaInterval  = 5 * time.Second // three JVMs need that much processor time to start
	attempts      = 3               // of a run that is disturbed
)

// runAll does the runs of which no result is kept. Apache's cells of the grid come last, and fewer
// at a time, because they need the most processor time.
func (b *failoverBench) runAll(ctx context.Context, runs []*failoverRun) error {
	runs = runsOf(runs, func(r *failoverRun) bool {
		_, err := os.Stat(filepath.Join(r.Dir, resultFile))
		return err != nil
	})
	java := runsOf(runs, (*failoverRun).sharesServers)
	err := b.runSideBySide(ctx, slices.DeleteFunc(runs, (*failoverRun).sharesServers), b.parallel)
	return errors.Join(err, b.runSideBySide(ctx, java, b.parallel/2))
}

// sharesServers reports whether the run may have the servers of an earlier one. That saves the
// start of Java. zebu always gets new ones, because it adapts its timeouts to what it has seen.
func (r *failoverRun) sharesServers() bool { return r.scenario.Cell != nil && r.System == "apache" }

// runSideBySide does several runs at a time.
func (b *failoverBench) runSideBySide(ctx context.Context, runs []*failoverRun, n int) error {
	lanes := map[bool]chan *failoverRun{
		false: make(chan *failoverRun, len(runs)),
		true:  make(chan *failoverRun, len(runs)),
	}
	for _, r := range runs {
		r.Alone = n <= 1
		lanes[r.scenario.Large && !r.Alone] <- r
	}
	var mu sync.Mutex
	var failures []error
	var workers sync.WaitGroup
	turn := make(chan struct{}, 1)
	for large, n := range map[bool]int{false: n, true: min(n, largeRuns)} {
		close(lanes[large])
		for range max(1, n) {
			workers.Go(func() {
				w := &failoverWorker{turn: turn}
				defer w.stop()
				for r := range lanes[large] {
					err := w.run(ctx, r)
					if ctx.Err() != nil {
						return
					}
					mu.Lock()
					failures = append(failures, err)
					fmt.Fprintln(b.progress, r.summary(err))
					mu.Unlock()
				}
			})
		}
	}
	workers.Wait()
	return errors.Join(failures...)
}

// failoverWorker does one run after the other, in processes that call [serveRuns].
type failoverWorker struct {
	// turn lets the workers start one after the other, because servers need the most processor time
	// when they start.
	turn chan struct{}

	process *exec.Cmd // nil if there is none
	dir     string    // has its logs
	setups  *json.Encoder
	figures *json.Decoder
}

// run does a run, and keeps its result. A disturbed run is tried again.
func (w *failoverWorker) run(ctx context.Context, r *failoverRun) error {
	for range attempts {
		err := w.attempt(ctx, r)
		reusable := r.sharesServers() && r.Figures[failover.Elections] == 0
		if err != nil || r.disturbed() || !reusable {
			w.stop()
		}
		if err != nil {
			return err
		}
		if !r.disturbed() {
			break
		}
	}
	result, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.Dir, resultFile), result, 0o644)
}

// disturbed reports whether the clients of a cell have waited so long for a processor that a pause
// could be taken for the server's.
func (r *failoverRun) disturbed() bool {
	return r.scenario.Cell != nil && r.Figures[failover.Stall] > failover.ProbeInterval.Seconds()
}

// attempt sets the figures of a run.
func (w *failoverWorker) attempt(ctx context.Context, r *failoverRun) (err error) {
	if err := os.RemoveAll(r.Dir); err != nil { // an earlier attempt has left its logs
		return err
	}
	if err := os.MkdirAll(r.Dir, 0o755); err != nil {
		return err
	}
	if w.process == nil {
		err = w.start(ctx, r)
	} else {
		err = w.linkLogs(r.Dir)
	}
	if err != nil {
		return err
	}
	if err = w.setups.Encode(r.Setup); err == nil {
		err = w.figures.Decode(&r.Figures)
	}
	if err != nil {
		return fmt.Errorf("no result: %w; see %s", err, filepath.Join(r.Dir, "run.log"))
	}
	return nil
}

// linkLogs puts the logs of the running process into another directory too.
func (w *failoverWorker) linkLogs(dir string) error {
	files, err := filepath.Glob(filepath.Join(w.dir, "*.log"))
	for _, file := range files {
		err = errors.Join(err, os.Link(file, filepath.Join(dir, filepath.Base(file))))
	}
	return err
}

// start waits for the worker's turn, and starts a process for a run.
func (w *failoverWorker) start(ctx context.Context, r *failoverRun) error {
	interval := startInterval
	if r.sharesServers() {
		interval = javaInterval
	}
	select {
	case w.turn <- struct{}{}:
		time.AfterFunc(interval, func() { <-w.turn })
	case <-ctx.Done():
		return ctx.Err()
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(r.Dir, "run.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	args := []string{"unshare", "-rnm", self, "failover-run"}
	if r.scenario.Large {
		args = append([]string{"nice"}, args...) // it must not delay the other runs
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = log
	cmd.Env = []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin"} // no proxy, no ETCD_ variables
	peers.KillWithParent(cmd)
	// Linux shares the processors among sessions first, so a busy run delays the others less.
	cmd.SysProcAttr.Setsid = r.scenario.Cell != nil
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w.process, w.dir = cmd, r.Dir
	w.setups, w.figures = json.NewEncoder(in), json.NewDecoder(out)
	return nil
}

// stop ends the process, and with it its servers.
func (w *failoverWorker) stop() {
	if w.process != nil {
		_ = w.process.Process.Kill() // it may have failed
		_ = w.process.Wait()
		w.process = nil
	}
}

// serveRuns answers each setup with the figures of its run.
func serveRuns(in io.Reader, out io.Writer) error {
	var runner failover.Runner
	for setups := json.NewDecoder(in); setups.More(); {
		var setup failover.Setup
		if err := setups.Decode(&setup); err != nil {
			return err
		}
		if err := json.NewEncoder(out).Encode(runner.Run(setup)); err != nil {
			return err
		}
	}
	return nil
}
