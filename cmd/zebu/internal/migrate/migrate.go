package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/storage/inuse"
)

// DefaultWait is the default of [Options].Wait.
const DefaultWait = 5 * time.Minute

// Options are those of 'zebu migrate'.
type Options struct {
	Config   string // selects one of several servers on this machine
	Servers  connect.Options
	CopyTo   string
	MaxNodes int
	Wait     time.Duration // for a server to serve and be in sync
	Undo     bool
	DryRun   bool
	// Confirm returns an error unless the operator agrees.
	Confirm func(ctx context.Context, question string) error
	Out     ui.Results
}

type job struct {
	Options
	machine
	root string // precedes the paths in /etc and /run; only tests set it
}

// Run replaces the server, or puts it back. If ctx ends halfway, it restores the previous server.
func Run(ctx context.Context, o Options) error {
	m, err := thisMachine()
	if err != nil {
		return err
	}
	return (&job{Options: o, machine: m}).executeAs(ctx, os.Geteuid())
}

// executeAs lets only root change something, and only in one run at a time.
func (j *job) executeAs(ctx context.Context, uid int) error {
	if uid != 0 {
		j.Confirm = func(context.Context, string) error {
			return errors.New("only root can change services: run the command with sudo")
		}
	} else if !j.DryRun {
		held, err := j.lockMachine()
		if err != nil {
			return err
		}
		defer held.Close()
	}
	return j.execute(ctx)
}

func (j *job) lockMachine() (io.Closer, error) {
	held, err := vfs.OS.Lock(j.root + "/run/zebu-migrate.lock")
	if errors.Is(err, vfs.ErrLocked) {
		return nil, errors.New("another 'zebu migrate' is running on this host")
	}
	return held, err
}

func (j *job) execute(ctx context.Context) error {
	saved, err := j.savedPlans()
	if err != nil {
		return err
	}
	running, err := j.zooKeepers()
	if err != nil {
		return err
	}
	config, err := j.chooseServer(saved, running)
	if err != nil {
		return err
	}
	p := find(saved, func(p *plan) bool { return p.Config == config })
	zk := find(running, func(zk *process) bool { return zk.config == config })
	twin := find(running, func(other *process) bool {
		return other != zk && other.config == config
	})
	switch {
	case twin != nil:
		return fmt.Errorf("processes %d and %d have the same configuration: stop the one that is "+
			"not serving", zk.PID, twin.PID)
	case j.Undo && p == nil:
		j.printResult("zookeeper", "ZooKeeper runs with "+config+". There is nothing to undo.\n")
		return nil
	case j.Undo:
		return j.undo(ctx, p)
	case zk != nil && (p == nil || (j.zooKeeperRuns(ctx, p) && !j.isSwitched(p))):
		return j.begin(ctx, zk, p, saved)
	case p.Phase == replaced && !j.isSwitched(p):
		return fmt.Errorf("%s has been removed, so the next start runs ZooKeeper: run "+
			"'zebu migrate --undo', and then 'zebu migrate'", p.switchFile())
	case p.Phase == replaced && j.DryRun:
		return j.printNextSteps(ctx, p)
	case p.Phase == replaced:
		j.hold(ctx, p)
		return errors.Join(j.releaseHold(ctx, nil), j.printNextSteps(ctx, p))
	}
	j.print(nil, "An earlier run was interrupted.\n")
	if j.DryRun {
		return nil
	}
	if err := j.Confirm(ctx, "Resume the migration?"); err != nil {
		return err
	}
	l, err := j.prepareStop(ctx, p, func() (bool, error) {
		if zk == nil {
			return false, nil
		}
		return true, j.recheckQuorum(ctx, p) // it may vote, even while its unit starts or stops
	})
	defer l.unlock()
	if err != nil {
		return err
	}
	return j.replace(ctx, p, l)
}

// recheckQuorum returns an error unless the other members are a quorum right now.
func (j *job) recheckQuorum(ctx context.Context, p *plan) error {
	m, c, err := j.askMembers(ctx, p)
	if err != nil {
		return err
	}
	return m.checkQuorumOfOthers(c)
}

func find[T any](all []*T, matches func(*T) bool) *T {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i]
	}
	return nil
}

// chooseServer returns the zoo.cfg of the server that the user means.
func (j *job) chooseServer(saved []*plan, running []*process) (string, error) {
	var configs []string
	for _, p := range saved {
		configs = append(configs, p.Config)
	}
	for _, zk := range running {
		configs = append(configs, zk.config)
	}
	slices.Sort(configs)
	configs = slices.DeleteFunc(slices.Compact(configs), func(config string) bool {
		return j.Config != "" && !vfs.SameFile(config, j.Config)
	})
	switch {
	case len(configs) == 1:
		return configs[0], nil
	case len(configs) > 1:
		return "", fmt.Errorf("this host has several servers: choose one of %s with --config",
			strings.Join(configs, ", "))
	case j.Undo:
		return "", errors.New("no such server was migrated by this command. To roll back " +
			"manually, see docs/replace-zookeeper.md#rolling-back")
	case j.Config != "":
		return "", fmt.Errorf("no ZooKeeper is running with %s; only root sees other "+
			"users' servers",
			j.Config)
	}
	return "", errors.New("no ZooKeeper is running on this host; only root sees other " +
		"users' servers")
}

// begin examines a running ZooKeeper and replaces it. outdated is the plan of an interrupted run
// after which ZooKeeper still runs, or nil.
func (j *job) begin(ctx context.Context, zk *process, outdated *plan, saved []*plan) error {
	e, err := j.examine(ctx, zk, saved)
	if err != nil {
		return err
	}
	if exists(e.optionsFile()) && (outdated == nil || outdated.hasEditedOptions()) {
		e.refuse("%s already exists: move it away", e.optionsFile())
	}
	e.holds = j.needsHold(ctx, &e.plan)
	if err := j.printPlan(e); err != nil {
		return err
	}
	switch {
	case len(e.obstacles) > 0:
		return errors.New("this server is not ready. Nothing was changed")
	case j.DryRun:
		return nil
	case e.OldUnit == "":
		return errors.New("nothing was changed: follow the steps above")
	}
	if err := j.Confirm(ctx, "Replace this server now?"); err != nil {
		return err
	}
	// Another member may have stopped since the plan was made.
	l, err := j.prepareStop(ctx, &e.plan, func() (bool, error) {
		return true, j.recheckQuorum(ctx, &e.plan)
	})
	defer l.unlock()
	if err != nil {
		return err
	}
	if outdated != nil {
		if err := j.cleanUp(ctx, outdated); err != nil {
			return err
		}
	}
	return j.replace(ctx, &e.plan, l)
}

// replace makes zebu serve, or else ZooKeeper again.
func (j *job) replace(ctx context.Context, p *plan, l lock) error {
	failure := j.toZebu(ctx, p, l)
	if failure == nil {
		return j.printNextSteps(ctx, p)
	}
	j.printFailure(ctx, failure)
	j.printRollbackNotes(p)
	ctx = context.WithoutCancel(ctx)
	j.Wait = max(j.Wait, DefaultWait) // Java takes longer to start
	if err := j.toZooKeeper(ctx, p, noLock); err != nil {
		return fmt.Errorf("the rollback also failed: %w\n%s", err, retryAdvice)
	}
	if err := j.cleanUp(ctx, p); err != nil {
		return err
	}
	return errors.New("the server was not replaced. ZooKeeper is serving again")
}

const retryAdvice = "Fix the cause, and run 'zebu migrate --undo' or 'zebu migrate'"

// undo makes ZooKeeper serve, or else zebu again if that has served before.
func (j *job) undo(ctx context.Context, p *plan) error {
	if _, err := j.checkUndo(ctx, p); err != nil {
		return err
	}
	j.print(nil, p.OldUnit+" will run ZooKeeper again, with the current data.\n")
	j.printRollbackNotes(p)
	if j.DryRun {
		return nil
	}
	if err := j.Confirm(ctx, "Roll back to ZooKeeper now?"); err != nil {
		return err
	}
	var hasServed bool
	l, err := j.prepareStop(ctx, p, func() (_ bool, err error) {
		hasServed, err = j.checkUndo(ctx, p)
		return hasServed, err
	})
	defer l.unlock()
	if err != nil {
		return err
	}
	if p.hasTwoUnits() && j.isEnabled(ctx, p.NewUnit) {
		p.WasEnabled = true
	}
	failure := j.toZooKeeper(ctx, p, l)
	if failure == nil {
		j.printResult("zookeeper", "ZooKeeper is serving and in sync.\n")
		return j.cleanUp(context.WithoutCancel(ctx), p)
	}
	if !hasServed {
		return fmt.Errorf("%w\n%s", failure, retryAdvice)
	}
	j.printFailure(ctx, failure)
	if err := j.toZebu(context.WithoutCancel(ctx), p, noLock); err != nil {
		return fmt.Errorf("zebu also failed: %w\n%s", err, retryAdvice)
	}
	return errors.New("the rollback to ZooKeeper failed. zebu is serving again")
}

func (j *job) printRollbackNotes(p *plan) {
	for _, note := range p.rollbackNotes() {
		j.print(ui.Object{"note": note}, terminal.Line(note)+".\n")
	}
}

func (j *job) checkUndo(ctx context.Context, p *plan) (zebuServes bool, _ error) {
	// zebu still runs if something else, such as 'systemctl revert', has removed the drop-in.
	if !j.isSwitched(p) && inuse.CheckLocks(p.Dirs...) == nil {
		return false, nil
	}
	if err := p.checkDataForZooKeeper(); err != nil {
		return false, err
	}
	if err := p.checkSettingsForZooKeeper(); err != nil {
		return false, err
	}
	old, oldErr := j.show(ctx, p.OldUnit)
	own, ownErr := j.show(ctx, p.NewUnit)
	m, c, err := j.askMembers(ctx, p)
	switch err := errors.Join(oldErr, ownErr, err); {
	case err != nil:
		return false, err
	case old["LoadState"] != "loaded":
		return false, fmt.Errorf("%s is %s: restore that unit first", p.OldUnit, old["LoadState"])
	case m.wouldLeaveEnsemble(c):
		return false, fmt.Errorf("this server is in an ensemble, but %s has no other voter, so "+
			"ZooKeeper would accept writes on its own: restore its server lines first", p.Config)
	case own.hasEnded(), m.own().Role == statusreport.Looking:
		return false, nil // it is in no quorum; a server that only does not answer may be in one
	}
	return true, m.checkQuorumOfOthers(c)
}
