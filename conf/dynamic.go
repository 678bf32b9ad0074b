package conf

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
)

// Suffixes that are appended to the name of zoo.cfg.
const (
	backupSuffix  = ".bak"
	dynamicSuffix = ".dynamic."
	nextSuffix    = dynamicSuffix + "next"
)

// DynamicFiles stores the configurations of an ensemble between restarts
// (docs/protocol/reconfiguration.md#configuration-files). The names and the format are those of
// ZooKeeper:
//
//   - zoo.cfg contains the name of the active dynamic file.
//   - zoo.cfg.dynamic.<version in hexadecimal> contains a committed configuration.
//   - zoo.cfg.dynamic.next contains the last proposed configuration.
//
// They are written only with reconfigEnabled=true. Each file is replaced atomically, so after a
// crash it has either the old or the new content. The dynamic files have a second copy, because
// their format has no checksum.
type DynamicFiles struct {
	// Static is the path of zoo.cfg. If it is empty, nothing is stored.
	Static string
	// ID is the id of this server.
	ID proto.ServerID
}

// DynamicFiles returns the files of the server with configuration c.
func (c *Config) DynamicFiles() DynamicFiles {
	return DynamicFiles{Static: c.File, ID: c.Quorum.ServerID}
}

// SaveSeen stores the last proposed configuration durably. text is in the format of
// [quorum.Config.String]. After a restart the configuration is in [Quorum.LastSeen].
func (d DynamicFiles) SaveSeen(text []byte) error {
	if d.Static == "" {
		return nil
	}
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return fmt.Errorf("save a proposed configuration: %w", err)
	}
	if err := secondcopy.Write(d.Static+nextSuffix, memberLines(c, true), 0o644); err != nil {
		return fmt.Errorf("save proposed configuration %x: %w", int64(c.Version), err)
	}
	return nil
}

// Activate stores a committed configuration, so that the next start uses it. c must be newer than
// the active configuration. Activate writes zoo.cfg.dynamic.<version> and then changes zoo.cfg to
// refer to it. Finally it removes zoo.cfg.dynamic.next, unless that is newer than c. It keeps older
// dynamic files, as ZooKeeper does.
//
// Activate removes the lines of zoo.cfg that the dynamic file replaces: server.N, group.G, weight.N
// and peerType. It also removes clientPort and clientPortAddress if this server's line contains a
// client address, and their secure counterparts in the same way. All other lines and the comments
// stay unchanged, whereas ZooKeeper writes a new file. If zoo.cfg has no dynamic file yet, Activate
// first copies it to zoo.cfg.bak.
func (d DynamicFiles) Activate(c *quorum.Config) error {
	if d.Static == "" {
		return nil
	}
	err := d.activate(c)
	if err != nil {
		return fmt.Errorf("save configuration %x: %w", int64(c.Version), err)
	}
	return nil
}

func (d DynamicFiles) activate(c *quorum.Config) error {
	path := d.Static + dynamicSuffix + strconv.FormatInt(int64(c.Version), 16)
	if err := secondcopy.Write(path, memberLines(c, false), 0o644); err != nil {
		return err
	}
	if err := d.edit(c, path); err != nil {
		return err
	}
	return d.removeNext(c.Version)
}

// edit changes zoo.cfg to refer to the dynamic file.
func (d DynamicFiles) edit(c *quorum.Config, dynamic string) error {
	info, err := os.Stat(d.Static)
	if err != nil {
		return err
	}
	data, err := secondcopy.Read(d.Static)
	if err != nil {
		return err
	}
	text, _, err := propertiesText(data)
	if err != nil {
		return fmt.Errorf("%s: %w", d.Static, err)
	}
	props, errs := parseProperties(text)
	if len(errs) > 0 {
		return fmt.Errorf("%s:%d: %w", d.Static, errs[0].line, errs[0].err)
	}
	if dynamic, err = canonical(dynamic); err != nil {
		return err
	}
	namesDynamicFile := func(p property) bool {
		return strings.TrimSpace(p.key) == "dynamicConfigFile"
	}
	if !slices.ContainsFunc(props, namesDynamicFile) {
		if err := replaceFile(d.Static+backupSuffix, data, info.Mode().Perm()); err != nil {
			return err
		}
	}
	me := c.Member(d.ID)
	if me == nil {
		if err := d.saveJoining(props); err != nil {
			return err
		}
	}
	err = replaceFile(d.Static, editStatic(text, props, me, dynamic), info.Mode().Perm())
	if err != nil || me == nil {
		return err
	}
	return d.removeJoining()
}

// canonical returns an absolute path without symbolic links, which does not depend on the working
// directory.
func canonical(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// editStatic returns the text of zoo.cfg with the path of the dynamic file and without the lines
// that this file replaces. me is this server's entry in the configuration, or nil.
func editStatic(text []byte, props []property, me *quorum.Member, dynamic string) []byte {
	replaced := []string{"dynamicConfigFile", "peerType"}
	if me != nil && me.Client != (proto.HostPort{}) {
		replaced = append(replaced, "clientPort", "clientPortAddress")
	}
	if me != nil && me.SecureClient != (proto.HostPort{}) {
		replaced = append(replaced, "secureClientPort", "secureClientPortAddress")
	}
	return append(withoutKeys(text, props, replaced),
		"dynamicConfigFile="+escapeValue(dynamic)+"\n"...)
}

// withoutKeys returns the text of zoo.cfg without the members and without the replaced keys. Lines
// can be appended to the result.
func withoutKeys(text []byte, props []property, replaced []string) []byte {
	var b bytes.Buffer
	from := 0
	for _, p := range props {
		if key := javaTrim(p.key); !isMembershipKey(key) && !slices.Contains(replaced, key) {
			continue
		}
		b.Write(bytes.TrimRight(text[from:p.from], " \t\f"))
		from = p.to
		if from < len(text) {
			r := lineReader{text: text, pos: from}
			r.lineEnd()
			from = r.pos
		}
	}
	b.Write(text[from:])
	kept := b.Bytes()
	if len(kept) > 0 && kept[len(kept)-1] != '\n' {
		b.WriteByte('\n')
	}
	if bytes.HasSuffix(bytes.TrimRight(kept, "\r\n"), []byte{'\\'}) {
		b.WriteByte('\n') // otherwise the backslash would join the next line
	}
	return b.Bytes()
}

// removeNext removes zoo.cfg.dynamic.next unless it is newer than the committed configuration.
func (d DynamicFiles) removeNext(committed proto.Zxid) error {
	path := d.Static + nextSuffix
	text, err := secondcopy.ReadOptional(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	props, _ := parseProperties(text)
	for _, p := range props {
		v, err := strconv.ParseInt(p.value, 16, 64)
		if p.key == "version" && err == nil && proto.Zxid(v) > committed {
			return nil
		}
	}
	if err := secondcopy.Remove(path); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(path))
}

// memberLines returns the content of a dynamic file. The lines are in ZooKeeper's order, and there
// is no newline at the end.
func memberLines(c *quorum.Config, version bool) []byte {
	lines := strings.Split(c.String(), "\n")
	if !version {
		lines = lines[:len(lines)-1]
	}
	for i, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		lines[i] = key + "=" + escapeValue(value)
	}
	slices.Sort(lines)
	return []byte(strings.Join(lines, "\n"))
}

// escapeValue escapes a value for a properties file.
func escapeValue(s string) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == '\\', r == '#', r == ' ' && i == 0:
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < ' ' || r > '~':
			b.WriteString(escapeRune(r))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// replaceFile replaces a file atomically and durably. An operator's zoo.cfg has no second copy and
// gets none, but the file that "zebu etcd" writes in its place has one.
func replaceFile(path string, content []byte, perm fs.FileMode) error {
	if secondcopy.Exists(path) {
		return secondcopy.Write(path, content, perm)
	}
	return vfs.Replace(vfs.OS, vfs.Replacement{Path: path, Perm: perm, Write: vfs.Content(content)})
}
