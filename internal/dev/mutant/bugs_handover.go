package mutant

// handOverBugs are the known bugs of members that avoid leading, and of disks that hang.
var handOverBugs = []Bug{
	bug("HangingLeaderStays", "a leader whose disk hangs does not hand over",
		skip("replica/owndisk.go", `m.AvoidLeading(diskHanging, true)`)),
	bug("SharedPauseIsHang", "a member gives up its role although all disks pause",
		instead("replica/owndisk.go", `min(m.r.applied, w.lastLogged)`, `w.lastLogged`)),
	bug("SuspensionIsHang", "the time for which a process was suspended counts against its disk",
		instead("replica/owndisk.go", `min(now-d.checkedAt, 2*diskCheck)`, `now - d.checkedAt`)),
	bug("AvoidanceNotSent", "a leader hands over to a follower that avoids leading",
		skip("replica/handover.go", `m.learner.Send(p)`)),
}

func init() { Bugs = append(Bugs, handOverBugs...) }
