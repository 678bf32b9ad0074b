package sim

import (
	"errors"
	"strings"
	"syscall"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// errDevice is an error that a disk may return at any time.
const errDevice = syscall.EIO

// inject makes an operation on the disk fail.
func (h *Host) inject(op vfs.Op, name string) *vfs.Fault {
	h.failBetweenSteps(op, name)
	h.disk.FailSyncs(false)
	needsSpace := op == vfs.OpWrite || op == vfs.OpPreallocate || op == vfs.OpCreate
	if h.full && needsSpace && h.w.chance(2) {
		h.faulty = h.faulty || op != vfs.OpPreallocate // smaller writes may still succeed
		h.w.check.count("disk full")
		return &vfs.Fault{Err: syscall.ENOSPC, Short: h.w.intn(1000)}
	}
	if h.faultOp != "" && op != h.faultOp {
		return nil
	}
	h.opsUntilFault--
	if h.opsUntilFault != 0 {
		return nil
	}
	h.faulty = true
	h.w.check.count("disk errors")
	if h.failsTwice {
		h.failsTwice, h.opsUntilFault, h.corrupt = false, 1, name
	}
	if op == vfs.OpSync {
		h.disk.FailSyncs(true)
		return nil
	}
	return &vfs.Fault{Err: errDevice, Short: h.w.intn(1000)}
}

// Crash ends the process. If power is true, the machine is switched off. Data that was not synced
// may then be lost, and the other ends of connections are not notified.
func (h *Host) Crash(power bool) {
	if !h.up {
		return
	}
	h.w.tracef("%d crashes, power %t", h.id, power)
	if h.writing && h.w.chance(2) { // a part of the current write may reach the disk
		h.disk.CrashAfter(h.w.intn(8))
		h.takeWrites()
		_ = h.runJob()
	}
	h.stop(power)
}

func (h *Host) stop(power bool) {
	h.generation++
	h.up, h.off, h.paused, h.suspended = false, power, false, 0
	if power {
		h.disk.Crash()
		h.keys.crash()
	} else {
		h.disk.Kill()
	}
	h.onResume, h.runScheduled = nil, false
	h.writes, h.writing = nil, false
	h.wakeAt, h.alarm = 0, 0
	h.rollLog, h.snapshotImage = false, nil
	h.closeLinks(power)
	h.closeElectionConns(power)
	for _, c := range h.clients {
		h.closeConn(c.e, power)
	}
	h.clients = nil
	clear(h.pendingVotes)
	h.role = proto.Looking
	h.snapshots, h.openCalls, h.service = nil, nil, serviceRecord{}
	h.m, h.rep, h.store, h.history, h.etcd, h.staged = nil, nil, nil, nil, nil, nil
	h.w.addToHash(uint64(h.id), uint64(h.generation))
}

// closeConn closes a connection. If silent is true, the other end is not notified.
func (h *Host) closeConn(e *endpoint, silent bool) {
	if !e.open {
		return
	}
	if !silent {
		e.close(true)
		return
	}
	e.closeWithoutReset()
	h.halfOpen = append(h.halfOpen, e)
}

// LoseDisk replaces the disk of a stopped server with an empty one.
func (h *Host) LoseDisk() {
	h.w.tracef("%d has lost its disk", h.id)
	h.emptyDisk()
	h.diskReplaced, h.lost, h.logged, h.entered, h.corrupt = true, true, 0, 0, ""
	h.epochs = epochRecord{}
	if current := h.w.check.config; h.w.o.hasSpares() && current.Member(h.id) != nil {
		h.config, h.lastSeenConfig = current, nil // it was on the disk; the others tell it again
	}
	if h.w.o.Reconfigure > 0 && !h.w.dismissed {
		h.w.check.count("disks lost while members change")
	}
}

// replaceDisk replaces the disk when a server reports a damaged file, as an operator does.
func (h *Host) replaceDisk(err error) {
	h.w.tracef("%d does not start: %v", h.id, err)
	if !strings.Contains(err.Error(), "/version-2") {
		h.w.recordFailure("server %d does not report which file is damaged: %v", h.id, err)
	}
	h.w.check.count("damage noticed")
	h.stop(true)
	h.LoseDisk()
	h.w.after(Second, h.start)
}

// corruptFile damages a file of a server.
func (h *Host) corruptFile(r random) {
	files := append(h.files("snapshot."), h.files("log.")...)
	if len(files) == 0 {
		return
	}
	name := files[r.intn(len(files))]
	length := h.disk.Length(name)
	if !r.chance(3) { // most old files are never read again, and most of a new log is unused
		name = files[len(files)-1]
		length = h.disk.Length(name) / r.oneOf(1, 8, 64)
	}
	if r.chance(6) {
		h.damageEpoch(r)
		return
	}
	h.damage(r, name, r.intn(length))
}

// flipBit flips a bit in a file.
func (h *Host) flipBit(name string, at int) {
	if h.disk.Corrupt(name, int64(at)) {
		h.w.tracef("%d: a bit in %s flips", h.id, name)
		h.corrupt = name
	}
}

// files returns the snapshots or logs whose names have the prefix, in order.
func (h *Host) files(prefix string) (files []string) {
	for _, dir := range []string{"/data/version-2/", "/log/version-2/"} {
		for _, name := range h.disk.Files(dir) {
			if strings.HasPrefix(name, prefix) {
				files = append(files, dir+name)
			}
		}
	}
	return files
}

// changeAddress changes the address of a server. The other servers learn the new address at
// different times, and are not notified that their connections have ended.
func (h *Host) changeAddress(r random) {
	if !h.up || h.paused {
		return
	}
	h.w.tracef("%d has another address", h.id)
	for i := range h.oldAddressUntil {
		h.oldAddressUntil[i] = h.w.now + Time(r.intn(int(3*Second)))
	}
	for _, l := range append([]*link{h.leaderLink}, h.links...) {
		if l != nil {
			l.e.closeWithoutReset()
			l.onClose()
		}
	}
	if h.up {
		h.closeElectionConns(true)
		h.halfOpen = nil
	}
}

// canConnect reports whether a server has the current address of another one.
func (w *World) canConnect(from, to *Host) bool { return w.now >= to.oldAddressUntil[from.index] }

// Pause stops the process until Resume, as SIGSTOP does.
func (h *Host) Pause() {
	if h.up && !h.paused {
		h.w.tracef("%d paused", h.id)
		h.paused = true
	}
}

// Suspend stops the machine and its monotonic clock until Resume.
func (h *Host) Suspend() {
	h.Pause()
	h.suspended = h.w.now
}

// Resume continues a paused process.
func (h *Host) Resume() {
	if !h.paused {
		return
	}
	if h.suspended != 0 {
		h.startedAt += h.w.now - h.suspended
		h.suspended, h.clockStoppedUntil = 0, h.w.now
	}
	h.w.tracef("%d resumes", h.id)
	h.paused = false
	if h.role == proto.Leading {
		h.w.check.timeoutStarts = append(h.w.check.timeoutStarts, h.w.now)
	}
	missed := h.onResume
	h.onResume = nil
	generation := h.generation
	for _, do := range missed {
		if h.generation == generation {
			do()
		}
	}
}

// handleDiskError handles the result of a disk operation. After an error it ends the process and
// returns false.
func (h *Host) handleDiskError(err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, vfs.ErrCrashed), h.faulty, h.corrupt != "":
		h.w.tracef("%d ends: %v", h.id, err)
		h.stop(errors.Is(err, vfs.ErrCrashed))
		h.w.after(Time(h.w.intn(int(Second))), h.start)
	default:
		h.w.recordFailure("server %d: %v", h.id, err)
	}
	return false
}
