package habits

import "slices"

const (
	existing = "--initial-cluster-state=existing"

	// etcd refuses a change of members for some seconds after another one, so rows retry these.
	findID       = `id=$(etcdctl member list | grep " $name," | cut -d , -f 1); `
	memberRemove = findID + `etcdctl member remove $id`
	memberAdd    = `etcdctl member list | grep -q "$peer," ||
		etcdctl member add $name --peer-urls=$peer`

	wipe            = `rm -rf data`
	snapshotSave    = `etcdctl snapshot save "$shared/etcd.db"`
	snapshotRestore = wipe + `; etcdutl snapshot restore "$shared/etcd.db" --data-dir=data \
		--name=$name --initial-cluster=$cluster --initial-advertise-peer-urls=$peer`
)

// etcdRunbooks returns the rows for "zebu etcd". In them, a standalone server is a single member.
func etcdRunbooks() []runbook {
	rows := slices.Concat(etcdMemberRunbooks, etcdRestoringRunbooks, []runbook{hostByHost})
	for i := range rows {
		rows[i].name, rows[i].etcd = "etcd-"+rows[i].name, true
	}
	return rows
}

// Kubermatic's "Replacing a Member" and OpenShift's "Replacing an unhealthy etcd member" remove the
// member first. A pod that loses its volume starts without that step.
var etcdMemberRunbooks = []runbook{{
	name:  "replace",
	steps: replace(wipe, memberAdd),
	inCI:  true,
}, {
	name:  "replace-by-removing-member-directory",
	steps: replace(`rm -rf data/member`, memberAdd),
}, {
	name: "replace-through-learner",
	steps: append(replace(wipe, memberAdd+` --learner`),
		retry(ids(1), findID+`etcdctl member promote $id`)),
}, {
	name:  "wipe-one",
	steps: []step{kill(follower), sh(follower, wipe), set(follower, existing), launch(follower)},
}, {
	name:  "wipe-one-with-first-flags",
	steps: []step{kill(follower), sh(follower, wipe), launch(follower)},
}, {
	name:  "wipe-both-followers",
	steps: []step{kill(followers), sh(followers, wipe), inTurn(followers, launch)},
	waits: permitted,
}, {
	name:  "wipe-both-followers-as-existing",
	steps: []step{kill(followers), sh(followers, wipe), set(all, existing), launch(followers)},
	waits: permitted,
}, {
	name:   "member-starts-late",
	absent: 3,
	steps:  []step{kill(ids(2)), launch(ids(3))},
	waits:  permitted,
}, {
	name: "move-member",
	steps: []step{
		stop(ids(1)), write("b"), newAddress(ids(1)),
		retry(ids(1), findID+`etcdctl member update $id --peer-urls=$peer`), launch(ids(1)),
	},
}, {
	name:  "grow-1-to-3",
	size:  1,
	steps: []step{addMember(2, 1, 2), addMember(3, 1, 2, 3), write("b"), stop(ids(1))},
}, {
	name:  "grow-3-to-5",
	steps: []step{addMember(4, 1, 2, 3, 4), addMember(5, 1, 2, 3, 4, 5), stop(ids(1, 2))},
}, {
	name: "shrink-3-to-1",
	steps: []step{inTurn(followers, func(one who) step {
		return sequence(retry(one, memberRemove), kill(one))
	})},
}}

// replace replaces member 1.
func replace(emptyIt, add string) []step {
	one := ids(1)
	return []step{
		kill(one), write("b"), retry(one, memberRemove), sh(one, emptyIt), retry(one, add),
		set(one, existing), launch(one),
	}
}

// addMember adds a member, and starts it with the given --initial-cluster.
func addMember(id int, cluster ...int) step {
	one := ids(id)
	return sequence(servers(one, cluster...), retry(one, memberAdd), set(one, existing), start(one))
}

// The rows with etcdutl follow etcd's guide "Disaster recovery".
var etcdRestoringRunbooks = slices.Concat(
	alsoStandalone(runbook{
		name:  "restore-snapshot",
		steps: []step{sh(leader, snapshotSave), write("b"), offline(sh(all, snapshotRestore))},
		lost:  "b",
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
		name: "restore-volume-of-one",
		steps: []step{
			frozen(ids(1), saveData), write("b"), stop(ids(1)), sh(ids(1), restoreData),
			launch(ids(1)),
		},
	}, {
		name: "force-new-cluster",
		steps: []step{
			kill(all), set(ids(1), "--force-new-cluster"), start(ids(1)), write("b"),
			set(ids(1)), restart(ids(1)), sh(ids(2, 3), wipe),
			addMember(2, 1, 2), addMember(3, 1, 2, 3),
		},
	}},
)
