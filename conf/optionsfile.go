package conf

import (
	"errors"
	"io/fs"
	"strings"

	"zebu/internal/text/textfile"
)

// optionsSuffix, after the name of zoo.cfg, names a file with one -Dname=value on each line.
// 'zebu migrate' keeps ZooKeeper's options there, so that the server and all commands find them.
const optionsSuffix = ".options"

// readOptionsFile reads the file with optionsSuffix, if it exists.
func (l *loader) readOptionsFile(path string) {
	text, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		l.refuseStart(Source{}, "", "cannot read the options in "+path+": "+err.Error())
		return
	}
	src := Source{Kind: FromFile, File: path}
	for line := range strings.Lines(string(text)) {
		src.Line++
		line = strings.TrimRight(strings.TrimLeft(line, " \t"), "\r\n")
		if option, ok := strings.CutPrefix(line, "-D"); ok {
			d := parseDefine(option)
			l.c.props[d.name] = Setting{d.value, src}
			if strings.TrimRight(d.value, " \t") != d.value {
				l.warn(src, d.name, "ends with a blank, which is part of the value")
			}
		} else if line != "" && !strings.HasPrefix(line, "#") {
			l.fail(src, "", "", "expected -Dname=value")
		}
	}
}
