package mutant

// catchUpBugs are the known bugs in the catching up of learners.
var catchUpBugs = []Bug{
	bug("BacklogNotDurable", "a backlog is read from the log before the leader has written it",
		always("zab/backlog.go", `d.Txn.Zxid <= b.logged`)),
	bug("BacklogWithoutProposals", "a follower that has caught up lacks the open proposals",
		never("zab/backlog.go", `t.Zxid > sent`)),
	bug("BacklogPurged", "logs are purged that a learner still needs",
		never("storage/purge.go", `z != nil`)),
	bug("ServesBeforeBacklog", "a learner serves clients before it has its backlog",
		after("zab/backlog.go", `isShort(h *localHistory) bool {`, `return true`)),
	bug("SyncLimitedInTotal", "a leader gives up while a quorum still receives its history",
		after("zab/deadline.go", `quorumIsSyncing() bool {`, `return false`)),
}

func init() { Bugs = append(Bugs, catchUpBugs...) }
