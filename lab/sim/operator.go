package sim

import (
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
)

// This file has an operator who changes disks while an intact quorum remains. None of that may lose
// a committed transaction, so the checkers stay as strict as they are. disaster.go has the changes
// that may.

// diskCopy is a copy of a server's disk, as if its process had been killed at that moment.
type diskCopy struct {
	*Host // only its disk, its keys, its configurations, and what the checkers know about them
}

// copyDisk copies the disk of a server, which may be running.
func (h *Host) copyDisk() diskCopy {
	c := &Host{w: h.w, id: h.id, logged: h.logged, entered: h.entered, epochs: h.epochs}
	c.config, c.lastSeenConfig = h.config, h.lastSeenConfig
	c.emptyDisk()
	h.disk.CopyTo(c.disk, "/")
	for dir, s := range h.keys.spaces {
		c.keys.spaces[dir] = newKeyStorage(c, s.memory)
	}
	return diskCopy{c}
}

// restoreKeys replaces the directory etcd of a stopped server.
func (h *Host) restoreKeys(from diskCopy) {
	from.disk.CopyTo(h.disk, keysDir)
	clear(h.keys.spaces)
	for dir, s := range from.keys.spaces {
		h.keys.spaces[dir] = newKeyStorage(h, s.memory)
	}
	h.keysChanged = true
}

// restoreDisk replaces the whole disk of a stopped server.
func (h *Host) restoreDisk(from diskCopy) {
	h.w.tracef("%d gets a copy of its disk at %s", h.id, lazyZxid(from.logged))
	from.disk.CopyTo(h.disk, "/")
	h.restoreKeys(from)
	h.logged, h.entered, h.epochs, h.corrupt = from.logged, from.entered, from.epochs, ""
	h.config, h.lastSeenConfig = from.config, from.lastSeenConfig
	h.keysChanged = false
}

// switchOff stops a server so that the operator can work on its disk.
func (h *Host) switchOff() {
	h.Crash(true)
	h.disk.Crash() // also ends a crash that is still to come
	h.keys.crash()
}

// operate lets the operator do something to a server, if the ensemble can survive that.
func (w *World) operate(k Kind, r random, h *Host, until Time) {
	if w.o.Reconfigure > 0 {
		w.keepFirstCopies()
	}
	switch {
	case k == OldKeys && r.chance(2):
		w.damageKeysOfOthers(h, until)
	case k == OldKeys:
		w.replaceKeys(h, r, until)
	case k == WipedDisk && w.canLoseAnotherDisk(h):
		w.wipe(h, r.chance(2), until)
	case k == OldDisk && w.canLoseDisk(h):
		old := h.firstCopy
		if !h.hasCopyWithOtherMembers() {
			old = h.copyDisk()
		}
		w.after(until, func() {
			if !w.isTooLateToOperate() && w.canLoseDisk(h) {
				w.restoreWhenSafe(h, old)
			}
		})
	}
}

// keepFirstCopies copies each sound disk of which the operator has no copy yet.
func (w *World) keepFirstCopies() {
	for _, h := range w.hosts {
		if h.firstCopy.Host == nil && h.hasHistory() && !h.isDamaged() {
			h.firstCopy = h.copyDisk()
		}
	}
}

// hasCopyWithOtherMembers reports whether the members have changed since the first copy of a disk.
func (h *Host) hasCopyWithOtherMembers() bool {
	return h.firstCopy.Host != nil && !h.firstCopy.config.SameMembers(h.config)
}

// restoreOldMembers gives one server a copy of its disk from before a change of the members. It
// reports whether it has tried that. It is for the time after the faults, during which it is seldom
// safe.
func (w *World) restoreOldMembers() bool {
	fit := slices.DeleteFunc(slices.Clone(w.hosts), func(h *Host) bool {
		return !h.hasCopyWithOtherMembers() || !w.canLoseDisk(h)
	})
	if len(fit) == 0 {
		return false
	}
	h := fit[w.intn(len(fit))]
	w.restoreWhenSafe(h, h.firstCopy)
	return w.RunUntil(w.now + restoreTime)
}

// isTooLateToOperate reports whether the faults have been repaired. A disaster after that leaves no
// server to spare.
func (w *World) isTooLateToOperate() bool { return w.repaired || w.dismissed }

// wipe empties the data directory of a server that has ZooKeeper's default, db.autocreate=true.
// With keepKeys it removes only the files, as "rm version-2/*" does.
//
// Empty servers alone can form an ensemble, which would lose everything. So the operator does not
// make them a quorum.
func (w *World) wipe(h *Host, keepKeys bool, until Time) {
	empty := quorum.NewSet(h.id)
	for _, o := range w.hosts {
		if len(w.check.committed) == 0 || !w.check.isOnDisk(o, w.check.committed[0]) {
			empty.Add(o.id)
		}
	}
	if hasQuorum(w.config, empty) || (w.o.Reconfigure > 0 && empty.Len() > 1) {
		return
	}
	h.switchOff()
	keys := h.copyDisk()
	h.LoseDisk()
	h.diskReplaced = false
	if keepKeys {
		h.restoreKeys(keys)
	}
	w.check.count("disks wiped")
	w.after(until, h.start)
}

// replaceKeys copies the etcd keys of a server, mostly those of h. Later it puts them in the place
// of the keys of h, or removes these. The log stays.
func (w *World) replaceKeys(h *Host, r random, until Time) {
	if w.o.EtcdUsers == 0 {
		return
	}
	from := h
	if r.chance(6) {
		from = r.host(w)
	}
	if from.keysChanged {
		return
	}
	old, remove, removeBegun := from.copyDisk(), r.chance(4), r.chance(2)
	w.after(Time(r.intn(int(5*Second))), func() {
		if w.isTooLateToOperate() || !w.canLoseDisk(h) {
			return
		}
		h.switchOff()
		w.tracef("%d gets the keys of %d at %s (removed: %t)", h.id, from.id, lazyZxid(old.logged),
			remove)
		h.restoreKeys(old)
		if remove {
			_ = h.keys.Remove(keysDir)
			clear(h.keys.spaces)
		}
		if remove && removeBegun {
			_ = h.disk.Remove(filepath.Join(dataDir, "etcdBegun"))
			// Without this one too, the keys could be lost without a trace if the logs are purged.
			if h.hasFirstLog() {
				_ = h.disk.Remove(filepath.Join(dataDir, "keysSynced"))
			}
		}
		w.check.count("keys replaced")
		w.after(until, h.start)
	})
}

// hasFirstLog reports whether the files of a server go back to the empty state.
func (h *Host) hasFirstLog() bool {
	snapshots := h.files("snapshot.")
	return len(snapshots) > 0 && filepath.Base(snapshots[0]) == "snapshot.0"
}

// restoreTime is how long a server is off before it gets an old copy of its disk.
const restoreTime = 2 * Second

// restoreWhenSafe stops a server and gives it an old copy of its whole disk. The server cannot
// notice that, and votes although it has forgotten acknowledgements and promises. That is safe only
// if every other voter has all that it forgets. So the operator waits for that, and otherwise
// starts the server as it was.
func (w *World) restoreWhenSafe(h *Host, old diskCopy) {
	h.switchOff()
	generation := h.generation
	w.after(restoreTime, func() {
		if h.generation == generation && w.canLoseDisk(h) && w.othersHaveAllOf(h) {
			if !old.config.SameMembers(h.config) {
				w.check.count("old configurations restored")
			}
			h.restoreDisk(old)
			h.lost = true // the checkers know that it may have acknowledged more than it has
			w.check.count("disks restored")
		}
		h.start()
	})
}

// othersHaveAllOf reports whether all other voters have entered every epoch that h knows, and have
// logged a committed transaction that comes after all of h. If the members change, any other server
// may be a voter in a configuration to which the copy goes back.
func (w *World) othersHaveAllOf(h *Host) bool {
	at, _ := slices.BinarySearch(w.check.committed, h.logged+1)
	if at == len(w.check.committed) {
		return false
	}
	for _, o := range w.hosts {
		mayVote := !o.observer || (w.o.Reconfigure > 0 && !o.isSpare)
		if o == h || !mayVote {
			continue
		}
		if o.entered < max(h.epochs.promised, h.epochs.proposedEpoch) ||
			!w.check.isOnDisk(o, w.check.committed[at]) {
			return false
		}
	}
	return true
}

// isOnDisk reports whether a server certainly has a transaction on its disk.
func (c *checker) isOnDisk(h *Host, z proto.Zxid) bool {
	return c.isPreviousKnown(h.logged) && c.contains(h.logged, z)
}

// failBetweenSteps may make the power fail just before or after an operation that completes a step
// of a recovery: a file gets its name, or loses it.
func (h *Host) failBetweenSteps(op vfs.Op, name string) {
	w := h.w
	if w.now >= w.failRecoveriesUntil || (op != vfs.OpRename && op != vfs.OpRemove) {
		return
	}
	isSnapshot := strings.HasPrefix(filenames.Original(filepath.Base(name)), filenames.Snapshot)
	if w.chance(20) || (isSnapshot && w.chance(4)) {
		h.disk.CrashAfter(w.intn(5))
	}
}
