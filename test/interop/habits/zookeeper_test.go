package habits

import "slices"

const (
	logDir          = "dataLogDir=$home/logs"
	smallLogs       = "snapCount=20"
	reconfigEnabled = "reconfigEnabled=true"
)

var (
	withLogDir    = []string{logDir}
	withSmallLogs = []string{smallLogs}
	withReconfig  = []string{reconfigEnabled, "standaloneEnabled=false"}
)

// The scripts that several rows run.
const (
	empty        = `rm -rf data/version-2 logs/version-2`
	emptyData    = `rm -rf data/version-2`
	emptyLogs    = `rm -rf logs/version-2`
	unmountLogs  = `mv logs volume; mkdir logs`
	mountLogs    = `rm -rf logs; mv volume logs`
	moveLogsOut  = `mkdir -p logs/version-2; mv data/version-2/log.* logs/version-2`
	moveLogsBack = `mv logs/version-2/log.* data/version-2`
	saveData     = `rm -rf saved; cp -a data saved`
	restoreData  = `rm -rf data; cp -a saved data`
	copyLeader   = `rm -rf data/version-2; mkdir -p data; cp -a "$leader/data/version-2" data`
	removeEpochs = `rm data/version-2/acceptedEpoch data/version-2/currentEpoch`
	restoreFiles = `cd data/version-2; rm log.* snapshot.*; tar -xf "$shared/files.tar"`
	// hasFirstEpoch succeeds once the leader of the second epoch has written its snapshot.
	hasFirstEpoch = `ls data/version-2/snapshot.1????????`
)

func zooKeeperRunbooks() []runbook {
	return slices.Concat(logDirRunbooks, emptyingRunbooks, copyingRunbooks, restoringRunbooks,
		cleaningRunbooks, epochRunbooks, resizingRunbooks, installingRunbooks, shrinkingRunbooks,
		splittingRunbooks)
}

// alsoStandalone returns a row for an ensemble, and the same row for a standalone server.
func alsoStandalone(h runbook) []runbook {
	single := h
	single.name, single.size = h.name+"-standalone", 1
	return []runbook{h, single}
}

// offline stops all members, takes the steps, and starts them.
func offline(steps ...step) step { return sequence(stop(all), sequence(steps...), launch(all)) }

// ZooKeeper's administrator's guide recommends a device of its own for dataLogDir.
var logDirRunbooks = slices.Concat(
	alsoStandalone(runbook{
		name:  "logdir-set",
		steps: []step{offline(sh(all, moveLogsOut), set(all, logDir))},
	}),
	alsoStandalone(runbook{
		name:     "logdir-unset",
		settings: withLogDir,
		steps:    []step{offline(sh(all, moveLogsBack), set(all))},
	}),
	alsoStandalone(runbook{
		name:     "logdir-mounted-late",
		settings: withLogDir,
		steps: []step{
			stop(all), sh(all, unmountLogs),
			inTurn(all, func(one who) step { return sequence(launch(one), stop(one)) }),
			sh(all, mountLogs), launch(all),
		},
		inCI: true,
	}),
	[]runbook{{
		name:     "logdir-moved",
		settings: withLogDir,
		steps: []step{offline(
			sh(all, `mkdir -p new/version-2; mv logs/version-2/log.* new/version-2`),
			set(all, "dataLogDir=$home/new"),
		)},
		inCI: true,
	}, {
		name:  "logdir-set-before-the-move",
		steps: []step{offline(set(all, logDir)), look, offline(sh(all, moveLogsOut))},
	}, {
		name:     "logdir-mounted-late-on-all-at-once",
		settings: withLogDir,
		steps:    []step{offline(sh(all, unmountLogs)), look, offline(sh(all, mountLogs))},
	}, {
		name:     "logdir-mounted-after-the-repair",
		settings: withLogDir,
		steps: []step{
			stop(ids(1)), sh(ids(1), unmountLogs), start(ids(1)), write("b"),
			stop(ids(1)), sh(ids(1), mountLogs), launch(ids(1)),
		},
	}},
)

// For a corrupt server, ZooKeeper's administrator's guide says to empty version-2 in both
// directories. StreamNative's "Replace ZooKeeper storage" does that to one server after the other.
var emptyingRunbooks = slices.Concat(
	[]runbook{{
		name:     "empty-one",
		settings: withLogDir,
		steps: []step{
			stop(ids(3)), sh(ids(3), `rm -rf data/version-2/* logs/version-2/*`), write("b"),
			launch(ids(3)),
		},
	}, {
		name: "empty-each-in-turn",
		steps: []step{inTurn(all, func(one who) step {
			return sequence(stop(one), sh(one, `rm -rf data`), start(one))
		})},
	}, {
		name:  "empty-both-followers",
		steps: []step{kill(followers), sh(followers, empty), inTurn(followers, launch)},
		waits: permitted,
		inCI:  true,
	}, {
		name:     "empty-both-followers-with-reconfig",
		settings: withReconfig,
		steps:    []step{kill(followers), sh(followers, empty), inTurn(followers, launch)},
		waits:    permitted,
	}, {
		name:  "empty-three-of-five",
		size:  5,
		steps: []step{kill(ids(3, 4, 5)), sh(ids(3, 4, 5), empty), inTurn(ids(3, 4, 5), launch)},
		waits: permitted,
	}, {
		name: "empty-one-beside-a-lagging-one",
		steps: []step{
			stop(ids(1)), write("b"), kill(ids(2, 3)), sh(ids(3), empty), launch(ids(1, 3)),
		},
		lost:  "b",
		waits: required,
	}, {
		name:   "empty-member-starts-late",
		absent: 3,
		steps:  []step{kill(ids(2)), launch(ids(3))},
		waits:  permitted,
	}, {
		name:     "empty-datadir-of-one",
		settings: withLogDir,
		steps:    []step{stop(follower), sh(follower, emptyData), launch(follower)},
	}, {
		name:     "empty-logdir-of-one",
		settings: withLogDir,
		steps:    []step{stop(follower), sh(follower, emptyLogs), launch(follower)},
	}},
	alsoStandalone(runbook{
		name:     "empty-datadir",
		settings: withLogDir,
		steps:    []step{offline(sh(all, emptyData))},
		waits:    permitted,
	}),
	alsoStandalone(runbook{
		name:     "empty-logdir",
		settings: withLogDir,
		steps:    []step{offline(sh(all, emptyLogs))},
		lost:     "a",
		waits:    required,
	}),
)

// copyNewest keeps the snapshot and the log with the latest times of modification.
const copyNewest = `cd data/version-2; mkdir "$shared/newest"
	cp $(ls -t snapshot.* | head -n 1) $(ls -t log.* | head -n 1) "$shared/newest"`

// Operators repair a member with the directory of another one, and move an ensemble with a copy.
var copyingRunbooks = []runbook{{
	name:  "copy-from-stopped-member",
	steps: []step{stop(ids(1)), write("b"), stop(started), sh(ids(1), copyLeader), launch(all)},
}, {
	name: "copy-from-running-member",
	steps: []step{
		stop(ids(1)), write("b"), retry(ids(1), copyLeader), write("c"), launch(ids(1)),
	},
}, {
	name:  "copy-seeds-new-ensemble",
	steps: []step{stop(all), newAddress(all), sh(followers, empty), seed(leader, followers)},
	waits: permitted,
}, {
	name:  "copy-to-standalone-server",
	steps: []step{stop(all), sh(ids(4), copyLeader), launch(ids(4))},
	waits: permitted,
}, {
	name: "copy-newest-snapshot-and-log",
	steps: []step{
		restart(all), write("b"), retry(leader, hasFirstEpoch),
		kill(all), sh(leader, copyNewest),
		sh(all, `rm -rf data/version-2; cp -a "$shared/newest" data/version-2`), launch(all),
	},
}}

// seed starts the member that has data, and then the empty ones one after the other.
func seed(first, others who) step { return sequence(launch(first), inTurn(others, launch)) }

// A tar of a running server reads its files at different moments. These scripts are its two halves,
// and a batch of writes comes between them.
const (
	logNames    = `'(' -name 'log.*' -o -name '*.wal' ')'`
	tarLogs     = `find data -type f ` + logNames + ` | tar -cSf logs.tar -T -`
	tarOthers   = `find data -type f ! ` + logNames + ` | tar -cSf others.tar -T -`
	restoreTars = `rm -rf data; tar -xf logs.tar; tar -xf others.tar`
)

// Cloudera's "Maintaining a ZooKeeper Server" advises periodic backups of the data directory.
// Elastic's "Rebuilding a broken Zookeeper quorum" makes them with cp on each host.
var restoringRunbooks = slices.Concat(
	alsoStandalone(runbook{
		name: "restore-logs-and-snapshots",
		steps: []step{
			stop(all),
			sh(leader, `cd data/version-2; tar -cf "$shared/files.tar" log.* snapshot.*`),
			start(all), write("b"),
			offline(sh(all, restoreFiles)),
		},
		lost:  "b",
		waits: required,
		inCI:  true,
	}),
	alsoStandalone(runbook{
		name:  "restore-volumes",
		steps: []step{frozen(all, saveData), write("b"), offline(sh(all, restoreData))},
		lost:  "b",
	}),
	alsoStandalone(runbook{
		name:  "restore-tar-with-older-logs",
		steps: tornRestore(tarLogs, tarOthers),
		lost:  "bc",
		waits: permitted,
	}),
	[]runbook{{
		name:  "restore-tar-with-newer-logs",
		steps: tornRestore(tarOthers, tarLogs),
		lost:  "c",
	}, {
		name: "restore-over-newer-files",
		steps: []step{
			frozen(all, saveData), write("b"), restart(all), write("c"),
			offline(sh(all, `cp -a saved/. data`)),
		},
		lost:  "bc",
		waits: permitted,
	}, {
		name:     "restore-two-volumes-of-different-times",
		settings: withLogDir,
		steps: []step{
			frozen(all, `cp -a logs volume`), write("b"), offline(sh(all, mountLogs)),
		},
		lost:  "b",
		waits: required,
	}, {
		name: "restore-volume-of-one",
		steps: []step{
			frozen(ids(1), saveData), write("b"), stop(ids(1)), sh(ids(1), restoreData),
			launch(ids(1)),
		},
	}, {
		name: "restore-snapshots-alone",
		steps: []step{
			restart(all), write("b"), retry(leader, hasFirstEpoch), stop(all),
			sh(leader, `cd data/version-2; tar -cf "$shared/files.tar" snapshot.*`),
			sh(all, restoreFiles), launch(all),
		},
		lost:  "b",
		waits: required,
	}},
	// ZooKeeper's "Snapshot and Restore Guide" moves the files of the running servers away.
	// A member of zebu refuses that restore; see docs/reference/compatibility.md.
	[]runbook{{
		name: "restore-through-adminserver",
		size: 1,
		settings: []string{
			"admin.enableServer=true", "admin.serverAddress=127.0.0.1", "admin.serverPort=$admin",
		},
		steps: []step{
			sh(leader, curlAdmin+`snapshot?streaming=true -o "$shared/saved"`), write("b"),
			sh(all, `mkdir old; mv data/version-2/* old`),
			sh(all, curlAdmin+`restore -H 'Content-Type: application/octet-stream' \
				--data-binary "@$shared/saved"`),
		},
		lost:  "b",
		waits: permitted,
	}},
)

const curlAdmin = `curl -sS --fail-with-body --noproxy '*' -H 'Authorization: digest super:test' \
	http://127.0.0.1:$admin/commands/`

func tornRestore(first, second string) []step {
	return []step{
		retry(all, first), write("b"), retry(all, second), write("c"),
		offline(sh(all, restoreTars)),
	}
}

const (
	// A fourth log can begin meanwhile, when the end of the test's last session arrives.
	keepThree = `cd data/version-2
		for kind in log snapshot; do ls -t | grep $kind | tail -n +4 | xargs rm -f; done
		ls log.* | wc -l | grep -qw '[34]'`
	makeOld        = `find data -type f -exec touch -c -d '10 days ago' {} +`
	hasNewSnapshot = `find data -name 'snapshot.*' -mtime -1 | grep -q .`
	removeOld      = `find data/version-2 -type f -mtime +7 `
	byName         = `'(' -name '*log*' -o -name '*snapshot*' ')' `
)

// ZooKeeper's administrator's guide leaves old files to the operator, and Cloudera's "Maintaining a
// ZooKeeper Server" to a cron job. Such a job runs beside the server; the next start shows harm.
var cleaningRunbooks = slices.Concat(
	alsoStandalone(runbook{
		name:     "clean-by-number",
		settings: withSmallLogs,
		steps:    []step{write("b"), write("c"), sh(all, keepThree), offline()},
		inCI:     true,
	}),
	alsoStandalone(runbook{
		name:     "clean-by-age",
		settings: withSmallLogs,
		steps:    cleanByAge(removeOld + `-delete`),
	}),
	[]runbook{{
		name:     "clean-by-age-and-name",
		settings: withSmallLogs,
		steps:    cleanByAge(removeOld + byName + `-delete`),
	}, {
		name:  "clean-by-age-on-quiet-servers",
		steps: []step{sh(all, makeOld), sh(all, removeOld+byName+`-delete`), offline()},
		lost:  "a",
		waits: required,
	}, {
		name:     "clean-while-one-is-down",
		settings: withSmallLogs,
		steps: []step{
			stop(ids(1)), write("b"), write("c"), sh(started, keepThree), launch(ids(1)),
		},
	}, {
		// Cloudera's "Preparing ZooKeeper for upgrade" has this setting for logs without snapshots.
		name: "clean-snapshots-and-trust-logs",
		steps: []step{offline(
			sh(all, `rm data/version-2/snapshot.*`), set(all, "snapshot.trust.empty=true"),
		)},
	}, {
		// After a full disk, operators remove the log that the server was writing.
		name: "clean-newest-log-standalone",
		size: 1,
		steps: []step{
			restart(all), write("b"), kill(all),
			sh(all, `rm $(ls -t data/version-2/log.* | head -n 1)`), launch(all),
		},
		lost:  "b",
		waits: required,
	}},
)

func cleanByAge(script string) []step {
	return []step{
		sh(all, makeOld), write("b"), retry(all, hasNewSnapshot), sh(all, script), write("c"),
		offline(),
	}
}

// ZooKeeper does not start if its epoch files disagree with its data (ZOOKEEPER-2307 and 2354). It
// creates missing ones from the last zxid, so operators delete them.
var epochRunbooks = []runbook{{
	name:  "epochs-deleted-on-one",
	steps: []step{stop(follower), sh(follower, removeEpochs), launch(follower)},
}, {
	name:  "epochs-deleted-on-all",
	steps: []step{offline(sh(all, removeEpochs))},
}, {
	name: "epochs-copied-from-leader",
	steps: []step{
		stop(follower), sh(follower, `cp "$leader"/data/version-2/*Epoch data/version-2`),
		launch(follower),
	},
}}

// Without reconfiguration, operators change the server lines and restart one member after the
// other. The other rows follow ZooKeeper's guide "Dynamic Reconfiguration".
var resizingRunbooks = []runbook{{
	name: "grow-1-to-3-by-restarts",
	size: 1,
	steps: []step{
		stop(all), servers(ids(1, 2, 3), 1, 2, 3), seed(ids(1), ids(2, 3)),
	},
}, {
	name: "grow-3-to-5-by-restarts",
	steps: []step{
		servers(ids(1, 2, 3, 4, 5), 1, 2, 3, 4, 5), launch(ids(4, 5)),
		inTurn(followers, relaunch), relaunch(leader), awaitService, write("b"),
	},
}, {
	name: "grow-3-to-5-at-once",
	steps: []step{
		stop(all), servers(ids(1, 2, 3, 4, 5), 1, 2, 3, 4, 5), launch(ids(1, 2, 3, 4, 5)),
	},
}, {
	name:     "grow-1-to-3-by-reconfig",
	size:     1,
	settings: withReconfig,
	steps:    []step{join(2, 1, 2), join(3, 1, 2, 3), write("b"), stop(ids(1))},
}, {
	name:     "grow-3-to-5-by-reconfig",
	settings: withReconfig,
	steps:    []step{join(4, 1, 2, 3, 4), join(5, 1, 2, 3, 4, 5), write("b"), stop(ids(1, 2))},
}, {
	name: "replace-by-restarts",
	steps: []step{
		stop(ids(3)), servers(ids(1, 2, 4), 1, 2, 4), launch(ids(4)),
		inTurn(ids(1, 2), relaunch),
	},
	waits: permitted,
}, {
	name: "replace-dead-member-by-adding-first",
	steps: []step{
		kill(ids(3)), write("b"), servers(ids(1, 2, 4), 1, 2, 3, 4), launch(ids(4)),
		inTurn(ids(1, 2), relaunch), awaitService,
	},
}, {
	name: "replace-beside-a-wiped-and-a-lagging-member",
	steps: []step{
		stop(ids(2)), write("b"), kill(ids(1, 3)), sh(ids(1), empty),
		servers(ids(1, 2, 4), 1, 2, 4), inTurn(ids(2, 1, 4), launch),
		followEdit(`only copy of the latest writes may be on server (\d)`),
		followEdit(`old server lines\. If the last leader's voters were ([\d,]*\d)`),
	},
}, {
	name: "shrink-5-to-3-by-restarts",
	size: 5,
	steps: []step{
		stop(ids(4, 5)), write("b"), servers(all, 1, 2, 3), inTurn(ids(1, 2, 3), relaunch),
	},
}, {
	name:  "shrink-3-to-standalone",
	steps: []step{stop(all), servers(ids(1)), launch(ids(1))},
	waits: permitted,
}, {
	name:     "shrink-3-to-1-by-reconfig",
	settings: withReconfig,
	steps: []step{
		reconfigRemove(ids(3)), stop(ids(3)), reconfigRemove(ids(2)), stop(ids(2)), write("b"),
	},
}, {
	name: "shrink-to-survivor-and-grow",
	steps: []step{
		kill(all), servers(ids(1)), startWithout(ids(1)), write("b"), stop(ids(1)),
		servers(all, 1, 2, 3), sh(ids(2, 3), empty), seed(ids(1), ids(2, 3)),
	},
}}

// relaunch restarts a member while the members disagree about who belongs to the ensemble.
func relaunch(w who) step { return sequence(stop(w), launch(w)) }

// join starts a new member with the given server lines, and gives it a vote.
func join(id int, list ...int) step {
	return sequence(servers(ids(id), list...), start(ids(id)), reconfigAdd(ids(id)))
}
