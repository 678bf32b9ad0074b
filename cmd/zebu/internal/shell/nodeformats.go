package shell

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"golang.org/x/text/encoding/charmap"

	"zebu/proto"
)

// javaDate is the format of java.util.Date.
const javaDate = "Mon Jan 02 15:04:05 MST 2006"

func millis(m proto.Millis) time.Time { return time.UnixMilli(int64(m)) }

// statText returns a node's metadata as zkCli prints it.
func statText(s proto.Stat) string {
	return fmt.Sprintf("cZxid = %v\nctime = %s\nmZxid = %v\nmtime = %s\npZxid = %v\n"+
		"cversion = %d\ndataVersion = %d\naclVersion = %d\n"+
		"ephemeralOwner = %v\ndataLength = %d\nnumChildren = %d\n",
		s.Czxid, millis(s.Ctime).Format(javaDate), s.Mzxid, millis(s.Mtime).Format(javaDate),
		s.Pzxid, s.Cversion, s.Version, s.Aversion, s.EphemeralOwner, s.DataLength, s.NumChildren)
}

// statJSON is a node's metadata as JSON. Zxids and session ids have the format of zkCli. Times are
// in UTC.
type statJSON struct {
	Czxid          string `json:"czxid"`
	Ctime          string `json:"ctime"`
	Mzxid          string `json:"mzxid"`
	Mtime          string `json:"mtime"`
	Pzxid          string `json:"pzxid"`
	Cversion       int32  `json:"cversion"`
	Version        int32  `json:"version"`
	Aversion       int32  `json:"aversion"`
	EphemeralOwner string `json:"ephemeralOwner"`
	DataLength     int32  `json:"dataLength"`
	NumChildren    int32  `json:"numChildren"`
}

func statOf(s proto.Stat) *statJSON {
	stamp := func(m proto.Millis) string {
		return millis(m).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	}
	return &statJSON{
		Czxid:          s.Czxid.String(),
		Ctime:          stamp(s.Ctime),
		Mzxid:          s.Mzxid.String(),
		Mtime:          stamp(s.Mtime),
		Pzxid:          s.Pzxid.String(),
		Cversion:       s.Cversion,
		Version:        s.Version,
		Aversion:       s.Aversion,
		EphemeralOwner: s.EphemeralOwner.String(),
		DataLength:     s.DataLength,
		NumChildren:    s.NumChildren,
	}
}

// nodeJSON is a node as JSON. Data that is not text is in Base64. Data and Base64 are both absent
// if the data is null.
type nodeJSON struct {
	Path     string    `json:"path" yaml:"path"`
	Data     *string   `json:"data,omitempty" yaml:"data,omitempty"`
	Base64   *string   `json:"base64,omitempty" yaml:"base64,omitempty"`
	Children *[]string `json:"children,omitempty" yaml:"-"`
	Stat     *statJSON `json:"stat,omitempty" yaml:"-"`
}

// emitWithStat prints v or text. With -s it adds the metadata s.
func (c *call) emitWithStat(v nodeJSON, text string, s proto.Stat) error {
	if c.has("s") {
		v.Stat = statOf(s)
		text += statText(s)
	}
	return c.emit(v, text)
}

// setData sets Data if data is text, and otherwise Base64.
func (n *nodeJSON) setData(data []byte) {
	if data == nil {
		return
	}
	if text := string(data); isText(text) {
		n.Data = &text
		return
	}
	b := base64.StdEncoding.EncodeToString(data)
	n.Base64 = &b
}

// hexDump returns a hex dump in zkCli's format: 16 bytes a line, with their offset and their ASCII
// characters.
func hexDump(data []byte) string {
	if len(data) == 0 {
		return ""
	}
	const rule = "+--------+-------------------------------------------------+----------------+"
	var b strings.Builder
	b.WriteString("         +-------------------------------------------------+\n         |")
	for i := range 16 {
		fmt.Fprintf(&b, "  %x", i)
	}
	b.WriteString(" |\n" + rule)
	for at := 0; at < len(data); at += 16 {
		row := data[at:min(at+16, len(data))]
		chars, _ := charmap.ISO8859_1.NewDecoder().Bytes(row) // every byte is a character
		printable := bytes.Map(func(r rune) rune {
			if r <= 0x1f || r >= 0x7f {
				return '.'
			}
			return r
		}, chars)
		fmt.Fprintf(&b, "\n|%08x| %-48s|%-16s|",
			at, strings.TrimSpace(fmt.Sprintf("% x", row)), printable)
	}
	return b.String() + "\n" + rule
}

// emitDryRun prints a node that would be deleted, as import does.
func (c *call) emitDryRun(n *node) error {
	return c.emit(map[string]any{"path": n.path, "dryRun": true}, "- "+n.path+"\n")
}

// emitPath ends a command that has no text output. In JSON it prints the path.
func (c *call) emitPath(path string, err error) error {
	if err != nil {
		return withPath(path, err)
	}
	if c.json {
		return c.emit(nodeJSON{Path: path}, "")
	}
	return nil
}
