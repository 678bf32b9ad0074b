package migrate

import (
	"context"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/doctor"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/proto"
	"zebu/storage/inuse"
)

// machine runs programs, shows processes and asks servers. Tests simulate one.
type machine interface {
	// run returns the standard output of a program.
	run(ctx context.Context, args ...string) (string, error)
	zooKeepers() ([]*process, error)
	// checkUnused fails if a server runs on one of the directories.
	checkUnused(dirs []string) error
	status(ctx context.Context, t *connect.Target) []statusreport.Server
	doctor(ctx context.Context, t *connect.Target, o conf.Options, maxNodes int) *doctor.Report
	takeLock(
		ctx context.Context, t *connect.Target, addrs []string, id proto.ServerID,
	) (lock, error)
}

// process is a running ZooKeeper server.
type process struct {
	inuse.ZooKeeper
	config   string // the absolute path of its zoo.cfg, or "" if it has none
	root     string // the prefix under which this command finds the files that the process sees
	workDir  string
	uid, gid int
	started  time.Time
	ports    []int  // those on which it listens
	unit     string // the service of the system that contains the process, or ""

	otherPrograms []string // those in that service that do not just serve ZooKeeper
	hasOwnNetwork bool
}
