package failover

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Row is a row of the grid: the speed of all disks and of the network.
type Row struct {
	Name      string
	Syncs     Syncs
	RoundTrip time.Duration // between members
}

// Column is a column of the grid: a fault.
type Column struct {
	Name, Text string
	fault      func(*run) // nil for none
}

// Cell is a fault on disks and a network of some speed.
type Cell struct {
	Row    Row
	Column Column
}

// Name returns the name of the cell's scenario.
func (c Cell) Name() string { return "grid-" + c.Row.Name + "-" + c.Column.Name }

const ms = time.Millisecond

// Rows has the rows of the grid.
var Rows = []Row{
	{"1ms", Syncs{ms, ms}, 0},
	{"50ms", Syncs{50 * ms, 50 * ms}, 0},
	{"200ms", Syncs{200 * ms, 200 * ms}, 0},
	{"600ms", Syncs{600 * ms, 600 * ms}, 0},
	{"uneven", Syncs{200 * ms, 1500 * ms}, 0},
	{"wan1ms", Syncs{ms, ms}, 60 * ms},
	{"wan200ms", Syncs{200 * ms, 200 * ms}, 60 * ms},
}

// Columns has the columns of the grid.
var Columns = []Column{
	{"none", "no fault", nil},
	{"leader1s", "leader 1 s", func(r *run) { pause(time.Second, r.leader) }},
	{"leader5s", "leader 5 s", func(r *run) { pause(5*time.Second, r.leader) }},
	{"follower1s", "follower 1 s", func(r *run) { pause(time.Second, r.others[0]) }},
	{"follower5s", "follower 5 s", func(r *run) { pause(5*time.Second, r.others[0]) }},
	{"all1s", "all 1 s", func(r *run) { pause(time.Second, r.members...) }},
	{"all5s", "all 5 s", func(r *run) { pause(5*time.Second, r.members...) }},
	{"kill", "leader dies", func(r *run) { r.leader.End(syscall.SIGKILL) }},
	{"vanish", "leader loses power", func(r *run) { r.network.Unplug(r.leader.id) }},
}

// Grid returns a scenario for each cell, row by row.
func Grid() (scenarios []Scenario) {
	for _, row := range Rows {
		for _, column := range Columns {
			cell := &Cell{row, column}
			scenarios = append(scenarios, Scenario{
				Name:  cell.Name(),
				Shows: []Figure{Gap, Connections, Sessions, Failed},
				Cell:  cell,
			})
		}
	}
	return scenarios
}

// ProbeInterval is the time between two writes of a probe in the grid.
const ProbeInterval = 100 * time.Millisecond

// runCell starts a load on fast disks, makes them slow, and then causes the fault.
func (c *cluster) runCell(cell *Cell, disks *disks) map[Figure]float64 {
	log.Print(cell.Name(), " begins")
	row, fault := cell.Row, cell.Column.fault
	r := &run{cluster: c, load: startGridLoad(c), figures: map[Figure]float64{}}
	epoch := r.findRoles()
	stall := r.load.watchStalls()
	r.load.begin()

	log.Printf("syncs take %v, and a round trip %v", row.Syncs, row.RoundTrip)
	disks.set(row.Syncs)
	if row.RoundTrip > 0 {
		r.degrade(row.RoundTrip/2, 0)
	}
	time.Sleep(calm + 6*row.Syncs.Mean())
	if fault != nil {
		r.load.awaitPing()
		epoch = r.findRoles()
		stall.Store(0)
		r.load.begin()
		log.Printf("the fault begins; member %d leads in epoch %d", r.leader.id, epoch)
		fault(r)
	}
	r.awaitWrites(Stable+6*row.Syncs.Mean(), interruption+3*row.Syncs.Most)

	log.Print("the load ends")
	acked := r.load.stop(r.figures)
	r.load.settle(r.figures)
	r.figures[Stall] = time.Duration(stall.Load()).Seconds()

	log.Print("the disks and the network are repaired")
	disks.set(Syncs{})
	r.network.Restore()
	r.figures[Elections] = float64(r.findRoles() - epoch)
	r.figures[Lost] = float64(r.mostMissing(acked))
	log.Print("the clients close their sessions")
	c.closeSessions()
	return r.figures
}

// pause suspends members for some time.
func pause(d time.Duration, members ...*member) {
	for _, m := range members {
		m.suspend()
	}
	time.Sleep(d)
	for _, m := range members {
		check(m.Signal(syscall.SIGCONT))
	}
	log.Print("the pause ends")
}

// suspend signals each thread. A signal to the process may go to a thread that waits for a sync,
// and the others would run until that returns.
func (m *member) suspend() {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", m.PID()))
	check(err)
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		check(err)
		_ = unix.Tgkill(m.PID(), id, unix.SIGSTOP) // the thread may have ended
	}
}
