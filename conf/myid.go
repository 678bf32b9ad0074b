package conf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"zebu/internal/sys/secondcopy"
	"zebu/proto"
)

// readMyID reads this server's id from dataDir/myid, if the file exists.
func (l *loader) readMyID() {
	if l.c.DataDir == "" {
		return
	}
	path := filepath.Join(l.c.DataDir, "myid")
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return // ZooKeeper also ignores a directory with this name
	}
	data, err := secondcopy.Read(path) // there is a copy if "zebu etcd" has written the file
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return
	}
	if err != nil {
		l.fail(Source{}, "myid", "",
			"cannot be read: "+err.Error()+": expected a readable file with this server's id")
		return
	}
	if data, err = decodePadded(data); err != nil {
		l.fail(Source{Kind: FromFile, File: path, Line: 1}, "myid", "", err.Error())
		return
	}
	text, line := firstLine(string(data))
	src := Source{Kind: FromFile, File: path, Line: line}
	id, err := strconv.ParseInt(text, 10, 64)
	switch {
	case text == "":
		l.fail(src, "myid", "", "the file is empty: expected this server's id")
		return
	case err != nil || id < 0:
		l.fail(src, "myid", text,
			withCause("expected this server's id, alone on the first line", text))
		return
	// "zebu etcd" chooses larger ids, of which only the lowest byte is in session ids.
	case l.c.Tree.ExtendedTypes && id > 254 && !l.c.Etcd.Member:
		l.fail(src, "myid", text,
			"expected a number from 0 to 254, since extendedTypesEnabled is true")
	}
	l.c.Quorum.ServerID = proto.ServerID(id)
	l.c.settings["myid"] = Setting{text, src}
}

// firstLine returns the first line that is not blank, without white space at its ends, and its line
// number.
func firstLine(all string) (text string, line int) {
	lines := strings.FieldsFunc(all, func(r rune) bool { return r == '\n' || r == '\r' })
	for _, s := range lines {
		s, _ = visibleText(s)
		s = javaTrim(s)
		if s != "" {
			before, _, _ := strings.Cut(all, s)
			return s, 1 + strings.Count(before, "\n")
		}
	}
	return "", 1
}

// checkMyID checks that a member of an ensemble has an id, and that a server line contains it.
func (l *loader) checkMyID() {
	q := &l.c.Quorum
	path := filepath.Join(l.c.DataDir, "myid")
	switch {
	case l.bad["myid"] || l.c.DataDir == "":
	case q.ServerID == -1:
		problem := "missing: expected this server's id in " + path
		if _, err := os.Stat(path); err == nil {
			problem = path + " is not a file: expected one with this server's id"
		}
		l.fail(Source{}, "myid", "", problem)
	case q.Self() == nil:
		l.reject("myid", fmt.Sprintf("no server line has the id %d: expected the N of this "+
			"server's line server.N", q.ServerID))
	}
}

// checkSessionIDs warns about servers that generate the same session ids. The highest byte of a
// session id is the lowest byte of the server id.
func (l *loader) checkSessionIDs() {
	seen := map[uint8]proto.ServerID{}
	for _, m := range l.c.Quorum.Config.Members {
		other, taken := seen[uint8(m.ID)]
		if !taken {
			seen[uint8(m.ID)] = m.ID
			continue
		}
		l.warn(l.c.settings[fmt.Sprintf("server.%d", m.ID)].Source, fmt.Sprintf("server.%d", m.ID),
			fmt.Sprintf("has the same lowest 8 bits as server.%d: both may give the same session "+
				"id to different clients", other))
	}
}
