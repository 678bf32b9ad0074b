package traffic

import (
	"fmt"
	"slices"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// A recorder forgets its traffic after [History], so a flood also leaves an event.
const (
	// A flood has at least minFlood of load in a second, and floodFactor times the usual load.
	minFlood    = 1000
	floodFactor = 3
	// floodRepeat is the time after which a flood is recorded again, unless it doubles earlier.
	floodRepeat = time.Minute
	// For warmUpSeconds after a restart, clients return, and their highest load counts as usual.
	warmUpSeconds = 60
)

// floodDetector watches the load of one API, because each has its own rules of access.
type floodDetector struct {
	api     API
	journal *journal.Journal
	usual   float64 // a moving mean of the load, over about History
	seconds int     // for how long the current flood has lasted
	warmUp  int     // the seconds that are left of the warm-up

	recorded   float64 // the load in the last event
	recordedAt time.Time
}

func newFloodDetectors(journal *journal.Journal, isRestart bool) []*floodDetector {
	warmUp := 0
	if isRestart {
		warmUp = warmUpSeconds
	}
	return []*floodDetector{
		{api: ZooKeeper, journal: journal, warmUp: warmUp},
		{api: Etcd, journal: journal, warmUp: warmUp},
	}
}

// check must follow each tick.
func (d *floodDetector) check(r *Recorder, now time.Time) {
	load := r.lastLoad(d.api, now)
	if d.warmUp > 0 {
		d.warmUp--
		d.usual = max(d.usual, load)
		return
	}
	d.usual += (load - d.usual) / History.Seconds()
	if load < max(minFlood, floodFactor*d.usual) {
		d.seconds = 0
		return
	}
	d.seconds++
	isNew := now.Sub(d.recordedAt) >= floodRepeat || load > 2*d.recorded
	if d.seconds >= liveSeconds && isNew {
		d.recorded, d.recordedAt = load, now
		d.journal.Record(d.describe(r.Report(now, 0)))
	}
}

// lastLoad returns the load of an API in the second that has just ended.
func (r *Recorder) lastLoad(api API, now time.Time) (load float64) {
	r.mu.Lock()
	seconds := r.seconds
	r.mu.Unlock()
	if len(seconds) == 0 {
		return 0
	}
	last := seconds[len(seconds)-1]
	for i := range last.flows {
		if f := &last.flows[i]; f.API == api {
			load += f.load()
		}
	}
	return load / max(now.Sub(last.start), time.Second).Seconds()
}

func (d *floodDetector) describe(report *Report) journal.Event {
	isOther := func(f Flow) bool { return f.API != d.api }
	report.Now.Flows = slices.DeleteFunc(report.Now.Flows, isOther)
	s := Summarize([]*Report{report}, ByLoad, 1)
	in := journal.Event{
		Kind: journal.Flood,
		Text: fmt.Sprintf("flood: %s API load rose to %.0f requests, %.0f KiB and %.0f watch "+
			"events per second", d.api, s.Total.Requests, s.Total.Bytes/1024,
			s.Total.Events),
		Etcd:   d.api == Etcd,
		Millis: proto.Millis(1000 * d.seconds),
	}
	share := func(r Row) float64 { return 100 * r.load() / s.Total.load() }
	for _, row := range s.Busiest(ByLoad) {
		in.Client, in.Session = row.Client, row.Session
		if row.Identity != "" {
			in.Users = []string{row.Identity}
		}
		in.Text += fmt.Sprintf("; %.0f%% is from %s", share(row), journal.Who(in.Client, in.Users))
		if row.Op != "" {
			in.Text += ", mostly " + row.Op
		}
	}
	hottest := s.Paths
	if ByLoad.first(s.Prefixes) > 2*ByLoad.first(s.Paths) {
		hottest = s.Prefixes
	}
	for _, row := range hottest {
		in.Paths = []string{row.Path}
		in.Text += fmt.Sprintf("; %.0f%% is for %s", share(row), journal.Quote(row.Path))
	}
	return in
}
