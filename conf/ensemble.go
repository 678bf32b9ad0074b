package conf

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/sys/secondcopy"
	"zebu/internal/text/textfile"
	"zebu/proto"
	"zebu/quorum"
)

// isMembershipKey reports whether a key describes the ensemble: server.N, group.N or weight.N. Like
// ZooKeeper, it checks only the start of the key. A misspelt key is therefore an error and not
// treated as a property.
func isMembershipKey(key string) bool {
	return strings.HasPrefix(key, "server.") ||
		strings.HasPrefix(key, "group") ||
		strings.HasPrefix(key, "weight")
}

// readEnsemble reads the members of the ensemble from zoo.cfg or from the dynamic file. It also
// finds this server among them.
func (l *loader) readEnsemble() {
	q := &l.c.Quorum
	entries := l.file
	if q.DynamicFile != "" && !l.bad["dynamicConfigFile"] {
		for _, e := range l.file {
			if isMembershipKey(e.key) {
				l.fail(e.set.Source, e.key, e.set.Value, "must be in the dynamic file "+
					""+q.DynamicFile+", because dynamicConfigFile is set")
			}
		}
		entries = l.readDynamic(q.DynamicFile)
	}
	for _, e := range entries {
		if isMembershipKey(e.key) {
			l.c.settings[e.key] = e.set
			l.addMember(&q.Config, e)
		}
	}
	if q.DynamicFile != "" {
		l.readNext(l.c.File + nextSuffix)
	}
	l.readMyID()
	l.readJoining()
	l.applyServerLine()
	l.checkEnsemble()
}

// readDynamic reads a dynamic configuration file
// (docs/protocol/reconfiguration.md#configuration-files). The version of the configuration is the
// hexadecimal suffix of the file's name.
func (l *loader) readDynamic(path string) []fileEntry {
	read := textfile.ReadBytes
	if l.c.Quorum.Reconfig { // otherwise no server keeps the copy up to date
		read = secondcopy.Read
	}
	text, err := read(path)
	if err != nil {
		l.reject("dynamicConfigFile", "read: "+err.Error())
		return nil
	}
	l.c.Quorum.Config.Version = dynamicVersion(path)
	var entries []fileEntry
	for _, e := range l.entries(path, text) {
		switch {
		case e.key == "version":
			l.fail(e.set.Source, e.key, e.set.Value,
				"is not allowed in a dynamic file: the file's name ends with the version")
		case !isMembershipKey(e.key):
			l.fail(e.set.Source, e.key, e.set.Value,
				"expected only server.N, group.N and weight.N in a dynamic file")
		default:
			sameKey := func(old fileEntry) bool { return old.key == e.key }
			entries = slices.DeleteFunc(entries, sameKey)
			entries = append(entries, e)
		}
	}
	return entries
}

// dynamicVersion returns the version in the name of a dynamic file, or 0 if it has none.
func dynamicVersion(path string) proto.Zxid {
	dot := strings.LastIndexByte(path, '.')
	version, err := strconv.ParseInt(path[dot+1:], 16, 64)
	if dot < 0 || err != nil {
		return 0
	}
	return proto.Zxid(version)
}

// readNext reads the last proposed configuration if its file exists. If it is not newer than the
// active configuration, a crash has prevented the removal of the file, and readNext ignores it.
func (l *loader) readNext(path string) {
	text, err := secondcopy.ReadOptional(path)
	src := Source{Kind: FromFile, File: path, Line: 1}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return
	case !l.c.Quorum.Reconfig:
		l.warn(src, "reconfigEnabled", "is false, so this file has no effect")
		return
	case err != nil:
		l.fail(Source{}, "", "", "read the last proposed configuration: "+err.Error())
		return
	}
	errs := len(l.errs)
	next := &quorum.Config{}
	for _, e := range l.entries(path, text) {
		if e.key != "version" {
			l.addMember(next, e)
			continue
		}
		v, err := strconv.ParseInt(e.set.Value, 16, 64)
		if err != nil {
			l.fail(e.set.Source, e.key, e.set.Value, "expected a hexadecimal number")
		}
		next.Version = proto.Zxid(v)
	}
	if len(l.errs) > errs {
		return
	}
	if err := next.Check(); err != nil {
		l.fail(src, "", "", err.Error())
		return
	}
	if next.Version > l.c.Quorum.Config.Version {
		l.c.Quorum.LastSeen = next
	}
}

// addMember adds a server.N, group.N or weight.N line to c.
func (l *loader) addMember(c *quorum.Config, e fileEntry) {
	e.set.Value, _ = visibleText(e.set.Value)
	if err := c.Set(e.key, e.set.Value); err != nil {
		l.fail(e.set.Source, e.key, e.set.Value, withCause(err.Error(), e.set.Value))
		return
	}
	if l.c.Quorum.MultiAddress || !strings.HasPrefix(e.key, "server.") {
		return
	}
	if m, err := quorum.ParseMember(0, e.set.Value); err == nil && len(m.Addrs) > 1 {
		l.fail(e.set.Source, e.key, e.set.Value, "several addresses need multiAddress.enabled=true")
	}
}

// applyServerLine sets this server's client address and role from its server line.
func (l *loader) applyServerLine() {
	q := &l.c.Quorum
	me := q.Self()
	if me == nil {
		l.applyLoneServerLine()
		return
	}
	if _, given := l.c.settings["peerType"]; given && q.Observer != me.Observer {
		l.warn(l.c.settings["peerType"].Source, "peerType",
			"is ignored, because the line of this server has another role")
	}
	q.Observer = me.Observer
	l.applyClientAddr("clientPort", &l.c.Client.Addr, me.ID, me.Client)
	l.applyClientAddr("secureClientPort", &l.c.Client.SecureAddr, me.ID, me.SecureClient)
}

// applyLoneServerLine gives a standalone server the client addresses of the only server line if it
// has no others. The line has another number than myid, or there is no myid.
func (l *loader) applyLoneServerLine() {
	members, client := l.c.Quorum.Config.Members, &l.c.Client
	hasPort := client.Addr.IsSet() || client.SecureAddr.IsSet()
	if len(members) != 1 || l.c.Distributed() || hasPort {
		return
	}
	m := members[0]
	l.applyClientAddr("clientPort", &client.Addr, m.ID, m.Client)
	l.applyClientAddr("secureClientPort", &client.SecureAddr, m.ID, m.SecureClient)
}

// applyClientAddr sets a client address from this server's line. It reports an error if zoo.cfg
// contains a different one.
func (l *loader) applyClientAddr(
	key string, static *HostPort, me proto.ServerID, line proto.HostPort,
) {
	if line == (proto.HostPort{}) {
		return
	}
	if static.IsSet() && addrsDiffer(*static, line) {
		l.reject(key, fmt.Sprintf("the client address %v differs from %v in the line of server %d",
			static, line, me))
		return
	}
	*static = Address(line.Host, line.Port)
	source := l.c.settings[fmt.Sprintf("server.%d", me)].Source
	l.c.settings[key] = Setting{strconv.Itoa(line.Port), source}
}

// addrsDiffer reports whether the client address in zoo.cfg contradicts that in a server line.
func addrsDiffer(static HostPort, line proto.HostPort) bool {
	if static.Port != line.Port {
		return true
	}
	return !static.isWildcard() && !maybeSameHost(static.Host, line.Host)
}

// maybeSameHost reports whether two hosts can be the same. ZooKeeper resolves host names for this.
// maybeSameHost does not, so a name and an address can always be the same.
func maybeSameHost(a, b string) bool {
	x, errX := netip.ParseAddr(a)
	y, errY := netip.ParseAddr(b)
	if errX != nil && errY != nil {
		return strings.EqualFold(a, b)
	}
	return errX != nil || errY != nil || x.Unmap() == y.Unmap()
}

// checkEnsemble checks the ensemble as a whole.
func (l *loader) checkEnsemble() {
	q := &l.c.Quorum
	voters := q.Voters()
	for key := range l.bad {
		if isMembershipKey(key) {
			return
		}
	}
	switch err := q.Config.Check(); {
	case voters == 0 && !q.Standalone:
		l.reject("standaloneEnabled",
			"is false, so at least one participant must be named in a server line")
		return
	case len(q.Config.Members) == 0:
	case err != nil:
		l.fail(Source{}, "server", "", err.Error())
	case voters == 1 && !l.c.Distributed() && len(q.Config.Members) > 1:
		l.fail(Source{}, "server", "", "observers need an ensemble: expected more than one "+
			"participant, or standaloneEnabled=false")
	}
	if !l.c.Distributed() {
		return
	}
	limits := map[string]int{"initLimit": q.InitLimit, "syncLimit": q.SyncLimit}
	for _, key := range []string{"initLimit", "syncLimit"} {
		if limits[key] == 0 && !l.bad[key] {
			l.reject(key, "expected a number of ticks, 1 or more")
		}
	}
	l.checkMyID()
	l.checkSessionIDs()
	l.checkMembers()
	if voters <= 2 {
		l.warn(Source{}, "server",
			"the ensemble tolerates no failure: expected at least 3 participants")
	} else if voters%2 == 0 {
		l.warn(Source{}, "server",
			"the ensemble would tolerate as many failures with one participant fewer")
	}
}
