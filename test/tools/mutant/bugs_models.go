package mutant

// Bugs for the tests that compare a component with a model, or that try all pairs of faults.
func init() {
	const undo = "storage/timetravel"
	addBug("server/gateway", "TestRetryWithEachPairOfResults", "RetriesUnknownResult",
		"the gateway repeats a write whose result is unknown, if a refusal came first",
		instead("server/gateway/retry.go", `err = attempt() if «!mayRetry(err)»`, `err == nil`))
	addBug("storage", "TestLogOfAnyShapeMatchesItsModel", "PurgesKeptLog",
		"a purge removes a snapshot or a log that a learner still needs",
		instead("storage/purge.go", `snaps[oldest].zxid > *z`, `snaps[oldest-1].zxid > *z`))
	addBug(undo, "TestUndoOfKeysMatchesAModel", "UndoRestoresEndedLease",
		"an undo with --ephemerals restores the keys of a lease that has ended",
		instead(undo+"/undo.go", `«endsLease» || record.User`, `(endsLease && !r.Undo.Ephemerals)`))
	addBug(undo, "TestUndoOfZnodesMatchesAModel", "UndoRestoresFailedMulti",
		"an undo restores what a failed multi would have deleted",
		instead(undo+"/undo.go", `if «op.Type» == proto.OpError {`, `max(op.Type, 0)`))
}
