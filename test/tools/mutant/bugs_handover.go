package mutant

// handOverBugs are the known bugs of members that avoid leading, and of disks that hang.
var handOverBugs = []Bug{
	bug("HangingLeaderStays", "a leader whose disk hangs does not hand over",
		skip("replica/handover.go", `h.reasons.Set(failover.DiskHanging, true)`)),
	bug("SharedPauseIsHang", "a member gives up its role although all disks pause",
		instead("replica/handover.go", `min(h.r.Applied(), w.lastLogged)`, `w.lastLogged`)),
	bug("SuspensionIsHang", "the time for which a process was suspended counts against its disk",
		instead("replica/internal/failover/disk.go", `min(f.Now-w.checkedAt, 2*checkInterval)`,
			`f.Now - w.checkedAt`)),
	bug("AvoidanceNotSent", "a leader hands over to a follower that avoids leading",
		skip("replica/handover.go", `l.Send(p)`)),
}

func init() { Bugs = append(Bugs, handOverBugs...) }
