// Package process runs one [daemon.Daemon] as the purpose of a process. It has what only one server
// in a process may do: it handles signals, sets up the garbage collector and the scheduler, logs to
// standard error, and notifies systemd.
package process

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/buserror"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/interrupt"
	"zebu/server/daemon"
	"zebu/server/etcdmember"
)

// LogFlags are the values of --log-format and --log-level.
type LogFlags struct{ Format, Level string }

// RunServer is 'zebu server'. It tells the user on out how to connect, unless the log is JSON.
func RunServer(ctx context.Context, cfg *conf.Config, logs LogFlags, out io.Writer) error {
	log, level, err := openLog(logs)
	if err != nil {
		return err
	}
	o := daemon.Options{Config: cfg, Log: keepAuditLines(log, cfg, os.Stderr), Level: level}
	if logs.Format != "json" {
		o.Out = out
	}
	return serve(ctx, o, minGarbage, func(s status.Source) bool { return s.Server().Serving })
}

// RunEtcd is 'zebu etcd'.
func RunEtcd(ctx context.Context, f *etcdflags.Flags) error {
	log, level, err := openEtcdLog(f)
	if err != nil {
		return err
	}
	hasRun := false
	run := func() error {
		// A migrating member waits here until etcd stops, and a learner until its voters run.
		done := reportLongWait(func(message string) { notify(log, message) })
		member, err := daemon.OpenEtcdMember(ctx, f, log)
		done()
		if err != nil {
			return err
		}
		var ready atomic.Bool
		hasRun, member.OnReady = true, func() { ready.Store(true) }
		isReady := func(status.Source) bool { return ready.Load() }
		return serve(ctx, member.Options(log, level), minGarbageAsEtcd, isReady)
	}
	err = run()
	if errors.Is(err, etcdmember.ErrRemoved) && etcdmember.RejoinIfAddedAgain(ctx, f, log) {
		err = run()
	}
	if errors.Is(err, etcdmember.ErrRemoved) && hasRun {
		log.Warn(err.Error())
		return nil // as in etcd
	}
	return err
}

// serve runs a server until ctx ends or the process receives a signal. A small heap may have
// minBytes of garbage. isReady reports whether the server has begun to serve clients.
func serve(
	ctx context.Context, o daemon.Options, minBytes uint64, isReady func(status.Source) bool,
) error {
	defer func() { _ = o.Log.Sync() }() // some lines may still be in memory
	for _, c := range o.Config.Causes() {
		o.Log.Warn("configuration: "+c.Message,
			zap.String("key", c.Keys()), zap.String("source", c.Sources()))
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, stop := interrupt.Once(ctx, interrupt.Stop)
	defer stop()
	tasks.Go(func() { toggleDebug(ctx, *o.Level, o.Log) })
	tasks.Go(func() { surviveHangup(ctx, o.Log) })

	configureRuntime(o.Config, o.Log)
	o.Interrupt = ctx.Done()
	restored := relaxGC()
	d, err := daemon.Open(o)
	restored()
	if err != nil {
		return err
	}
	tasks.Go(func() { adjustGC(ctx, minBytes) })
	if os.Getenv("NOTIFY_SOCKET") != "" {
		send := func(message string) { notify(o.Log, message) }
		tasks.Go(func() { reportStart(ctx, d.Server(), isReady, send) })
	}
	if err := d.Run(ctx); err != nil {
		return err
	}
	o.Log.Info("stopped")
	return nil
}

// configureRuntime makes the settings that last until the process ends.
func configureRuntime(cfg *conf.Config, log *zap.Logger) {
	if limit, err := limitMemory(cgroupLimit); err != nil {
		log.Debug("cannot set a memory limit from the container's limit", zap.Error(err))
	} else if limit != math.MaxInt64 {
		log.Info("set Go's memory limit from the container's limit", zap.Int64("bytes", limit))
	}
	if err := handleBusErrors(cfg); err != nil {
		log.Debug("cannot register the crash message for a full or faulty disk", zap.Error(err))
	}
	configureScheduler()
}

// handleBusErrors makes the process exit with a one-line message on SIGBUS. That signal means that
// the disk cannot read or write a page of a mapped file. The storage of etcd keys reserves space
// for such pages, but other programs may use it up.
func handleBusErrors(cfg *conf.Config) error {
	if !cfg.Etcd.Addr.IsSet() {
		return nil
	}
	return buserror.Exit(exit.TxnLog, "zebu: cannot read or write the etcd keys in "+cfg.DataDir+
		": the disk is full or faulty. Free some space or check the disk, then start the server "+
		"again. No acknowledged write is lost: the transaction log has them all")
}
