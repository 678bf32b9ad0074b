package kerberos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/text/textfile"
)

// relation is a line "name = value" of a krb5.conf.
type relation struct {
	section string // in lower case
	block   string // the names of the blocks around it, with spaces between them
	blockID int    // differs for two blocks of the same name
	name    string // in lower case
	value   string
	origin  string // the file and the line
}

// profileReader collects the relations of a krb5.conf and of the files that it includes. It passes
// over lines that it does not understand: the file belongs to the machine, and most of it is for
// other programs.
type profileReader struct {
	relations []relation
	warnings  []string
	seen      []os.FileInfo // each file is read once, so that files may include each other
	blocks    int
}

// position is where the reader is in one file.
type position struct {
	dir, origin, section string
	blocks               []string
	blockID              int
	pending              string // the name of a relation without a value: "{" may follow
}

var (
	directive = regexp.MustCompile(`^(include|includedir)\s+([^=\s].*)$`)
	// includedName matches the files of a directory that count. Editors' backups do not.
	includedName = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	// pathComment matches a comment after the path of a directive, which may contain # and ;.
	pathComment = regexp.MustCompile(`\s+[#;].*`)
)

func (r *profileReader) readFile(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(r.seen, func(seen os.FileInfo) bool { return os.SameFile(seen, info) }) {
		return nil
	}
	if info.Mode()&os.ModeNamedPipe != 0 {
		return errors.New("it is a pipe") // opening it would block
	}
	r.seen = append(r.seen, info)
	text, err := textfile.ReadFile(path)
	if err != nil {
		return err
	}
	at := position{dir: filepath.Dir(path)}
	for i, line := range textfile.Lines(text) {
		at.origin = fmt.Sprintf("%s:%d", path, i+1)
		r.readLine(&at, line)
	}
	return nil
}

func (r *profileReader) readLine(at *position, line string) {
	if m := directive.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
		at.pending = ""
		r.include(at, pathComment.ReplaceAllString(m[2], ""), m[1] == "includedir")
		return
	}
	if comment := strings.IndexAny(line, "#;"); comment >= 0 {
		line = line[:comment]
	}
	line = strings.TrimSpace(line)
	if line == "" {
		return
	}
	pending := at.pending
	at.pending = ""
	switch {
	case line[0] == '[':
		title, _, _ := strings.Cut(line[1:], "]")
		at.section, at.blocks = strings.ToLower(strings.TrimSpace(title)), nil
	case line[0] == '{':
		r.openBlock(at, pending, line[1:])
	case line[0] == '}':
		at.blocks = at.blocks[:max(len(at.blocks)-1, 0)]
		r.readLine(at, line[1:])
	case strings.Count(line, "}") > strings.Count(line, "{"): // not the end of %{uid}
		end := strings.LastIndex(line, "}")
		r.readLine(at, line[:end])
		r.readLine(at, line[end:])
	default:
		r.readRelation(at, line)
	}
}

func (r *profileReader) readRelation(at *position, line string) {
	name, value, ok := strings.Cut(line, "=")
	name, value = strings.Trim(name, " \t*"), strings.TrimSpace(value)
	switch {
	case !ok:
	case value == "":
		at.pending = name
	case value[0] == '{':
		r.openBlock(at, name, value[1:])
	default:
		r.relations = append(r.relations, relation{
			section: at.section,
			block:   strings.Join(at.blocks, " "),
			blockID: at.blockID,
			name:    strings.ToLower(name),
			value:   strings.Trim(value, " \t\"'*"),
			origin:  at.origin,
		})
	}
}

// openBlock begins a block. rest is what follows the brace on its line.
func (r *profileReader) openBlock(at *position, name, rest string) {
	if len(at.blocks) == 0 {
		r.blocks++
		at.blockID = r.blocks
	}
	at.blocks = append(at.blocks, name)
	r.readLine(at, rest)
}

// include reads a file, or the files of a directory in the order of their names.
func (r *profileReader) include(at *position, path string, isDir bool) {
	warn := func(err error) {
		if err != nil {
			r.warnings = append(r.warnings, fmt.Sprintf("%s: not included: %v", at.origin, err))
		}
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(at.dir, path)
	}
	if !isDir {
		warn(r.readFile(path))
		return
	}
	entries, err := os.ReadDir(path)
	warn(err)
	for _, entry := range entries {
		file := filepath.Join(path, entry.Name())
		info, err := os.Stat(file) // follows links, as in a ConfigMap
		isFile := err != nil || info.Mode().IsRegular()
		if isFile && includedName.MatchString(entry.Name()) {
			warn(r.readFile(file))
		}
	}
}
