package server

import (
	"slices"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/internal/sys/vfs"
	"zebu/server/internal/env"
	"zebu/storage"
)

// A start finds damage late: another member may be damaged by then too, and a standalone server has
// lost the state in its memory. So a running server reads its logs and snapshots again.
//
// If the next start would meet damage, the server writes a snapshot and begins a new log with its
// next transaction. Its state in memory is intact, so the start then needs no damaged file.
// It deletes and changes nothing, and keeps its vote. So a false alarm costs only a snapshot.

const (
	// damagedFiles is a key in [env.Problems].
	damagedFiles = "damaged files"

	verifyInterval = 6 * time.Hour
	// verifyAgain is the time until the next pass, while damage is unconfirmed or not repaired.
	verifyAgain = time.Minute
	verifyRate  = 16 << 20 // bytes a second
)

// verifier is the goroutine that reads the logs and snapshots again.
type verifier struct {
	env       *env.Env
	store     *storage.Store
	snapshots *snapshotter
	interval  time.Duration // verifyInterval, except in tests

	seen     []string // the damage that the last pass has found
	reported []string // the part of it that two passes in a row have found
}

func (v *verifier) run() {
	for wait := v.interval; v.sleep(wait); {
		wait = v.interval
		if isPending := v.pass(); isPending {
			wait = min(wait, verifyAgain)
		}
	}
}

// sleep returns false if the server stops.
func (v *verifier) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-v.env.Stopped():
		return false
	}
}

// pace limits the rate of reads. Its error is one of the system, so it is not taken for damage.
func (v *verifier) pace(bytes int) error {
	if !v.sleep(time.Duration(bytes) * time.Second / verifyRate) {
		return syscall.ECANCELED
	}
	return nil
}

// pass reads all files once. It reports whether damage awaits its confirmation or its repair.
func (v *verifier) pass() (isPending bool) {
	needed, old, err := v.store.Verify(vfs.Paced(v.pace))
	if err != nil {
		v.env.Log.Info("log and snapshot verification was aborted", zap.Error(err))
		return true
	}
	found := slices.Concat(needed, old)
	// A truncation can look like damage, but not twice.
	isNew := func(damage string) bool { return !slices.Contains(v.seen, damage) }
	confirmed := slices.DeleteFunc(slices.Clone(found), isNew)
	for _, damage := range confirmed {
		if !slices.Contains(v.reported, damage) {
			recordDamage(v.env, damage)
		}
	}
	if at := slices.IndexFunc(needed, func(d string) bool { return !isNew(d) }); at >= 0 {
		v.snapshots.wanted.Store(true)
		v.env.Problems.Set(damagedFiles, "its next startup would need a corrupt file: "+needed[at]+
			". A snapshot after the next writes repairs this automatically. Check its disk")
	} else if len(needed) == 0 && v.env.Problems.Set(damagedFiles, "") {
		recordRepair(v.env, "a new snapshot replaced the corrupt files")
	}
	v.seen, v.reported = found, confirmed
	return len(needed) > 0 || len(confirmed) < len(found)
}

func recordDamage(e *env.Env, damage string) {
	e.Metrics.DamageFound.Inc()
	text := "detected corruption: " + damage
	e.Journal.Record(journal.Event{Kind: journal.Damage, Text: text})
}

func recordRepair(e *env.Env, text string) {
	e.Metrics.DamageRepaired.Inc()
	e.Journal.Record(journal.Event{Kind: journal.Damage, Text: text, Routine: true})
}
