package ensemble

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"zebu/test/harness/level"
)

// TestStaticEnsembleGuide follows "Changing a static ensemble" in docs/operations.md.
func TestStaticEnsembleGuide(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	for name, change := range map[string]func(all []*machine) (members []*machine){
		"replace-same-name": replaceUnderSameName,
		// Of two servers, the one with the larger id dials.
		"replace-dead-first":  func(all []*machine) []*machine { return replaceByZk4(all, 1, true) },
		"replace-dead-last":   func(all []*machine) []*machine { return replaceByZk4(all, 3, true) },
		"replace-live-leader": func(all []*machine) []*machine { return replaceByZk4(all, 3, false) },
		"add":                 addZk4,
		"remove-live": func(all []*machine) []*machine {
			addZk4(all)
			all[0].await("zebu move-leader --to 3")
			rest := remove(all)
			all[3].run(staticSteps(all[3].t, "Replacing")[0])
			return rest
		},
		"shrink-to-one":    shrinkToOne,
		"add-second-voter": addSecondVoter,
		"remove-dead": func(all []*machine) []*machine {
			all[2].die()
			return remove(all[:3])
		},
	} {
		t.Run(name, func(t *testing.T) {
			all := prepareProduction(t, 4)
			if all == nil {
				return
			}
			startStatic(all)
			members := change(all)
			for _, m := range members {
				m.await(fmt.Sprint("zebu status --server zk", m.id)) // a stale line fails it
				m.await(fmt.Sprintf("zebu cli --server zk%d get /kept | grep -x yes", m.id))
			}
			if len(members) > 2 { // the rest is a quorum only if the new server votes
				members[0].die()
				members[1].await(fmt.Sprintf("zebu cli --server zk%d set /kept no", members[1].id))
			}
		})
	}
}

// startStatic starts the ensemble of docs/production.md with the defaults of a typical ZooKeeper
// installation: no reconfigEnabled, and no client ports in the server lines. Server 3 leads.
func startStatic(all []*machine) {
	all[0].run("sed -i '/^reconfigEnabled=/d; s/;;2181$//; $a secureClientPort=2181' zk?/zoo.cfg")
	startProduction(all)
	all[0].run("zebu cli create /kept yes")
	all[0].run("zebu move-leader --to 3")
	awaitServing(all[:3])
}

func (m *machine) die() { m.run("kill -9 $service; wait; rm -r /var/lib/zebu/* /etc/zebu/*") }

// staticSteps returns the code blocks of a section, with pairs of old and new texts replaced.
func staticSteps(t *testing.T, heading string, replacements ...string) (scripts []string) {
	for _, s := range parseSteps(section(t, "operations.md", heading+" a static member")) {
		scripts = append(scripts, strings.NewReplacer(replacements...).Replace(s.script))
	}
	return scripts
}

// awaitServing waits until these servers serve, whatever other members they list.
func awaitServing(servers []*machine) {
	var hosts []string
	for _, m := range servers {
		hosts = append(hosts, fmt.Sprint("zk", m.id))
	}
	servers[0].await("zebu status --only --server " + strings.Join(hosts, ","))
}

// inTurn runs a script on each server, on the leader last, and calls await after each.
func inTurn(servers []*machine, script string, await func()) {
	var followers, leaders []*machine
	for _, m := range servers {
		leads := fmt.Sprintf("zebu status --only --server zk%d | grep -w leader | grep ^zk", m.id)
		if m.try(step{script: leads}) == nil {
			leaders = append(leaders, m)
		} else {
			followers = append(followers, m)
		}
	}
	for _, m := range append(followers, leaders...) {
		m.run(script)
		await()
	}
}

const restart = "\nsudo systemctl restart zebu"

func replaceUnderSameName(all []*machine) []*machine {
	all[2].die()
	awaitServing(all[:2])
	all[2].prepareLike(all[0], "")
	all[2].run(staticSteps(all[0].t, "Replacing")[2])
	all[2].await("zebu status --server zk3")
	return all[:3]
}

func replaceByZk4(all []*machine, id int, isDead bool) []*machine {
	steps := staticSteps(all[0].t, "Replacing", "3", fmt.Sprint(id))
	disable, edit, start := steps[0], steps[1], steps[2]
	old, fresh := all[id-1], all[3]
	others := slices.Delete(slices.Clone(all[:3]), id-1, id)
	if isDead {
		old.die()
	} else {
		old.run(disable)
	}
	awaitServing(others)
	fresh.prepareLike(others[0], "--alt-name "+old.name())
	fresh.run(edit)
	fresh.run(start)
	awaitAll := func() { fresh.await("zebu status --server zk4") }
	awaitAll()
	inTurn(others, edit+restart, awaitAll)
	return append(others, fresh)
}

func addZk4(all []*machine) []*machine {
	all[3].prepareLike(all[0], "")
	add(all[:3], all[3])
	all[0].awaitRoles("follower")
	return all
}

func addSecondVoter(all []*machine) []*machine {
	all[2].die()
	all[1].die()
	const keepOne = "sed -i '/^server.[23]=/d' /etc/zebu/zoo.cfg"
	all[0].run("systemctl stop zebu; " + keepOne + "; " + acceptLoss + "; systemctl start zebu")
	awaitServing(all[:1])
	all[3].prepareLike(all[0], "")
	all[3].run("sed -i /^db.autocreate/d /etc/zebu/zoo.cfg")
	add(all[:1], all[3])
	return []*machine{all[0], all[3]}
}

// add adds zk4, which has a copy of zoo.cfg.
func add(old []*machine, zk4 *machine) {
	steps := staticSteps(zk4.t, "Adding")
	edit, start := steps[0], steps[1]
	zk4.run(edit)
	zk4.run(start)
	inTurn(old, edit+restart, func() { awaitServing(old) })
}

// remove deletes the line of the last server.
func remove(servers []*machine) (rest []*machine) {
	rest, last := servers[:len(servers)-1], servers[len(servers)-1]
	awaitServing(rest)
	edit := staticSteps(last.t, "Removing", "4", fmt.Sprint(last.id))[0]
	inTurn(rest, edit, func() { awaitServing(rest) })
	return rest
}

func shrinkToOne(all []*machine) []*machine {
	steps := parseSteps(section(all[0].t, "operations.md", "Shrinking to one server"))
	all[0].run("zebu move-leader --to 1")
	for _, m := range []*machine{all[1], all[2], all[0]} {
		m.run(steps[0].script)
	}
	all[0].await("zebu status | grep -c observer | grep -x 2")
	awaitServing(all[:3])
	for _, m := range all[1:3] {
		m.run(staticSteps(m.t, "Replacing")[0])
	}
	all[0].run(steps[1].script)
	return all[:1]
}
