package doctor

import (
	"slices"
	"strings"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
)

// This file has the checks of who can read and change other clients' data.

const accessCheck = "access"

var (
	openBelowMarker = rule{Note, productionCheck, "Every client can read and change these nodes. " +
		"They were created before the marker, under an older leader, or below a node with an ACL " +
		"of its own. Repair them with 'zebu cli setAcl -R' and the ACL of the marked node."}
	openBelowProtected = rule{Note, accessCheck, "Every client can read and change these nodes. " +
		"Some applications, such as Kafka, intend that. Otherwise give the whole subtree the ACL of " +
		"the protected node: 'zebu cli setAcl -R PATH ACL,inherit'."}
	openQuotas = rule{Note, productionCheck, "One client can change the quotas of all others. Run " +
		"'zebu cli setAcl " + proto.SystemPath + " world:anyone:r', and the same with -R for " +
		proto.QuotaPath + "."}
	guessableSessions = rule{Note, accessCheck, "Any client that can connect can take over these " +
		"sessions. A session keeps its password, so restart its client once all servers support " +
		"secret ones. If a named server is gone, run 'zebu move-leader'. " +
		"See docs/protocol/sessions.md#secret-passwords."}
)

// guards are the nearest ancestors of a node, other than /, that should protect it, or "".
type guards struct{ marked, protected string }

// checkAccess reports a node that is open despite its guards, and returns those of its children.
func (t *tree) checkAccess(n *node) guards {
	g := n.guards
	isBelow := func(dir string) bool { return strings.HasPrefix(n.path, dir+"/") }
	isShared := grantsAnyone(n.acl, proto.PermRead) && grantsAnyone(n.acl, proto.PermWrite)
	switch {
	case isBelow(proto.QuotaPath) && grantsAnyone(n.acl, proto.PermAll&^proto.PermRead):
		t.findings.add(openQuotas, "any client can change %s", n.path)
		return guards{}
	case n.path == proto.SystemPath, isBelow(proto.SystemPath):
		return guards{}
	case !isShared && !grantsAnyone(n.acl, proto.PermAdmin):
	case g.marked != "":
		t.findings.add(openBelowMarker, "%s is open, although %s passes on its ACL", n.path, g.marked)
	case g.protected != "":
		t.findings.add(openBelowProtected, "%s is open, below the protected %s", n.path, g.protected)
	}
	if proto.Inherits(n.acl) && !isShared {
		g.marked = n.path
	}
	if n.path != "/" && proto.IsProtected(n.acl) {
		g.protected = n.path
	}
	return g
}

// grantsAnyone reports whether an ACL gives every client one of these permissions.
func grantsAnyone(acl []proto.ACL, perms int32) bool {
	return slices.ContainsFunc(acl, func(a proto.ACL) bool {
		isAnyAddress := a.ID.Scheme == "ip" && strings.HasSuffix(a.ID.ID, "/0")
		return a.Perms&perms != 0 && (a.ID.Scheme == "world" || isAnyAddress)
	})
}

// checkPasswords counts the sessions with guessable passwords, and says why new ones get them too.
func (all *findings) checkPasswords(state *State) {
	var sessions int
	var leader memberinfo.RecoveryReport
	for _, s := range state.Servers {
		if r := s.roster; r != nil {
			sessions = max(sessions, r.Guessable)
			if r.Remains != nil && len(r.Remains.LackSessionKeys)+len(r.Remains.AwaitedForKeys) > 0 {
				leader = *r.Remains
			}
		}
	}
	if sessions == 0 {
		return
	}
	all.add(guessableSessions, "%s with a guessable password", journal.Count(sessions, "session"))
	for _, id := range leader.LackSessionKeys {
		all.add(guessableSessions, "server %d prevents secret passwords: it runs ZooKeeper or zebu "+
			"0.9.0, or has zebu.session.derivedPasswords=true", id)
	}
	for _, id := range leader.AwaitedForKeys {
		all.add(guessableSessions, "server %d prevents secret passwords until it has connected to "+
			"the leader", id)
	}
	for _, s := range state.Servers {
		if s.Mode == status.Leader && !s.isZebu() {
			all.add(guessableSessions, "%s prevents secret passwords: it runs ZooKeeper", s.Addr)
		}
	}
}
