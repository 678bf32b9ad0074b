package main

import (
	"context"
	"errors"
	"math"
	"os"
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"zebu/internal/sys/metrics"
	"zebu/server"
	"zebu/status"
)

// run starts the server, its HTTP ports, discovery and the etcd API. It returns when ctx has ended
// and all of them have stopped.
func (l launch) run(ctx context.Context) error {
	if limit, err := limitMemory(memlimit.FromCgroup); err != nil {
		l.log.Debug("cannot set a memory limit from the container's limit", zap.Error(err))
	} else if limit != math.MaxInt64 {
		l.log.Info("set Go's memory limit from the container's limit", zap.Int64("bytes", limit))
	}
	if err := l.handleBusErrors(); err != nil {
		l.log.Debug("cannot set the message for a full or faulty disk", zap.Error(err))
	}
	configureScheduler()
	restored := relaxGC()
	if err := l.checkEtcd(); err != nil {
		return &exitError{exitInvalid, err}
	}
	keeper, err := l.newAuthKeeper()
	if err != nil {
		return &exitError{exitInvalid, err}
	}
	s, err := server.New(server.Options{
		Config: l.cfg, Log: l.log, Metrics: metrics.New(), Version: reportedVersion(), Authority: keeper.Authority,
		PeerPort: l.member.peerPort(),
	})
	restored()
	if err != nil {
		return &exitError{startExitCode(err), err}
	}
	services, err := l.openDiscovery(s)
	if err != nil {
		return &exitError{exitPort, errors.Join(err, s.Close())}
	}
	api, err := l.openEtcd(s, keeper)
	if err != nil {
		return &exitError{exitPort, errors.Join(err, s.Close())}
	}
	g := l.newGuard(s, api)
	ports := l.openPorts(s.Report(), g, l.console(s, api, g))
	l.logAddresses(s.Addr(), api.addr())
	l.logDiscoveryAddresses(services)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return api.run(ctx) })
	group.Go(func() error {
		select {
		// The server has stopped by itself. It now waits until nothing reads the etcd key
		// space any more.
		case <-s.Stopped():
			api.stop()
		case <-ctx.Done():
		}
		return nil
	})
	group.Go(func() error { return l.member.run(ctx, s, l.log) })
	group.Go(func() error { adjustGC(ctx); return nil })
	group.Go(func() error { s.Report().TLS.Run(ctx); return nil })
	group.Go(func() error { l.runDiscovery(ctx, services); return nil })
	group.Go(func() error { l.runPorts(ctx, ports); return nil })
	group.Go(func() error {
		defer api.stop() // the API must not read a state that is closed
		if err := s.Run(ctx); err != nil {
			var port *server.PortError
			if errors.As(err, &port) {
				return &exitError{exitPort, err}
			}
			return &exitError{exitTxnLog, err}
		}
		return nil
	})
	return awaitStop(ctx, group.Wait, s.Hangs)
}

var errStopHangs = errors.New("cannot stop in order, because the server makes no progress: check " +
	"its disks. No acknowledged write is lost")

// awaitStop returns the result of wait. Once ctx has ended, it does not wait for a server that
// hangs.
func awaitStop(ctx context.Context, wait func() error, hangs func() bool) error {
	done := make(chan error, 1)
	go func() { done <- wait() }()
	<-ctx.Done()
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-check.C:
			if hangs() {
				return &exitError{exitTxnLog, errStopHangs}
			}
		}
	}
}

// startExitCode returns the exit code for a server that could not start.
func startExitCode(err error) int {
	var port *server.PortError
	if errors.As(err, &port) {
		return exitPort
	}
	return exitDataDir
}

// reportedVersion returns the version for reports. The build time is that of the commit, if the
// binary contains it.
func reportedVersion() status.Version {
	v := status.Version{ZooKeeper: zooKeeperVersion, Zebu: version, Built: programTime()}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	for _, s := range info.Settings {
		if s.Key != "vcs.time" {
			continue
		}
		if t, err := time.Parse(time.RFC3339, s.Value); err == nil {
			v.Built = t
		}
	}
	return v
}

// programTime returns the modification time of the program's file.
func programTime() time.Time {
	name, err := os.Executable()
	if err != nil {
		return time.Now()
	}
	st, err := os.Stat(name)
	if err != nil {
		return time.Now()
	}
	return st.ModTime()
}
