package conf

import (
	"errors"
	"fmt"
	"io/fs"

	"zebu/internal/sys/secondcopy"
	"zebu/internal/text/textfile"
	"zebu/quorum"
)

// A new server stores the configuration of the ensemble as soon as it follows the leader. Until
// reconfig has added the server, that configuration has no line for it. The server needs its line
// to start again, so it keeps the line in zoo.cfg.joining meanwhile. A server that has been removed
// has no such file, and does not start.

const joiningSuffix = ".joining"

// Self returns the line of this server, or nil if it has none. The line of a new server that has
// not been added yet may be missing from q.Config.
func (q *Quorum) Self() *quorum.Member {
	if me := q.Config.Member(q.ServerID); me != nil {
		return me
	}
	return q.joining
}

// isNonMember reports whether an ensemble has committed this configuration without this server. If
// that ensemble has one voter, this server must not take itself for a standalone server.
func (q *Quorum) isNonMember() bool {
	isCommitted := q.Reconfig && q.Config.Version > 0
	return isCommitted && q.ServerID >= 0 && q.Config.Member(q.ServerID) == nil
}

// readJoining reads the line of a server that is not in its dynamic configuration.
func (l *loader) readJoining() {
	q := &l.c.Quorum
	if !q.isNonMember() {
		return
	}
	path := l.c.File + joiningSuffix
	text, err := secondcopy.ReadOptional(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		l.fail(Source{}, "", "", "read this server's server.N line: "+err.Error())
		return
	}
	var own quorum.Config
	for _, e := range l.entries(path, text) {
		l.c.settings[e.key] = e.set
		l.addMember(&own, e)
	}
	q.joining = own.Member(q.ServerID)
}

// saveJoining keeps the line that the operator has written for this server, if it is still in use.
// props are the settings of zoo.cfg. A dynamic file is the operator's if it has no version.
func (d DynamicFiles) saveJoining(props []property) error {
	for _, p := range props {
		path := javaTrim(p.value)
		if javaTrim(p.key) != "dynamicConfigFile" || dynamicVersion(path) != 0 {
			continue
		}
		data, err := textfile.ReadBytes(path)
		if err != nil {
			return err
		}
		text, _, err := propertiesText(data)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		props, _ = parseProperties(text)
	}
	var written quorum.Config
	for _, p := range props {
		if key := javaTrim(p.key); isMembershipKey(key) {
			value, _ := visibleText(javaTrim(p.value))
			_ = written.Set(key, value) // the start has checked the lines
		}
	}
	me := written.Member(d.ID)
	if me == nil {
		return nil
	}
	own := &quorum.Config{Members: []quorum.Member{*me}}
	return secondcopy.Write(d.Static+joiningSuffix, memberLines(own, false), 0o644)
}

// removeJoining removes the file of a server that has been added.
func (d DynamicFiles) removeJoining() error {
	err := secondcopy.Remove(d.Static + joiningSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
