package dump

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
)

// Logs prints the selected transactions. Each name is a log of a server or a backup, a data
// directory, or a directory of backups.
func Logs(
	ctx context.Context, out io.Writer, names []string, f Format, only timetravel.Selection,
) error {
	w := bufio.NewWriter(out)
	p := &logPrinter{output: output{w: w, json: f.JSON}, data: f.Data, only: only}
	if only.Path != "" {
		p.keys, p.znodes = only.Names(), only.ForZnodes().Names()
	}
	for _, name := range names {
		p.times = backup.Timeline{} // the files can be in any order
		err := p.print(ctx, name)
		if note := clockNote(&p.times, only); err == nil && note != "" && !p.json {
			err = p.line(nil, "# "+note)
		}
		if err != nil {
			return errors.Join(w.Flush(), err)
		}
	}
	return errors.Join(w.Flush(), p.damageError())
}

// clockNote returns a warning if times are selected although the clock went back, or else "".
func clockNote(times *backup.Timeline, only timetravel.Selection) string {
	selectsAll := only.Since.IsZero() && only.Until.IsZero()
	if selectsAll || times.LastStep() == "" {
		return ""
	}
	return "--since and --until may hide changes, because " + times.LastStep() + "."
}

// output prints lines of text, or objects.
type output struct {
	w       io.Writer
	json    bool
	damaged bool // a gap was due to damage
}

// line prints v as an object, or else the text.
func (o *output) line(v any, text string) error {
	if o.json {
		return ui.JSONLines(o.w).Encode(v)
	}
	_, err := fmt.Fprintln(o.w, text)
	return err
}

// gapEntry is a gap to print.
type gapEntry struct {
	Type   string `json:"type"`
	After  string `json:"after,omitempty"`
	Before string `json:"before,omitempty"`
	Damage string `json:"damage,omitempty"`
}

// Gap implements [timetravel.Reader].
func (o *output) Gap(g timetravel.Gap) error {
	v := gapEntry{Type: "gap", After: zxidText(g.After), Before: zxidText(g.Before)}
	if g.Damage != nil {
		v.Damage, o.damaged = g.Damage.Error(), true
	}
	return o.line(v, "# "+terminal.Line(g.String()))
}

func zxidText(z proto.Zxid) string {
	if z == 0 {
		return ""
	}
	return z.String()
}

func (o *output) damageError() error {
	if o.damaged {
		return errors.New("a log or snapshot is corrupt, so the output may be incomplete")
	}
	return nil
}

// logPrinter is a [timetravel.Reader] that prints transactions.
type logPrinter struct {
	output
	data bool
	only timetravel.Selection
	// If these are nil, the transactions without a path are selected too.
	keys, znodes timetravel.Names
	times        backup.Timeline
}

func (p *logPrinter) print(ctx context.Context, name string) error {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		source, err := timetravel.Open(name, "", "/")
		if err != nil {
			return err
		}
		return source.Read(ctx, p)
	}
	b, err := backup.OfLog(name)
	switch {
	case err != nil:
		return err
	case b != nil:
		return b.ReadLog(ctx, p.Txn)
	}
	return p.printFile(name)
}

func (p *logPrinter) printFile(name string) (err error) {
	r, err := storage.OpenLog(vfs.OS, name, maxTxn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for {
		rec, err := r.Next()
		if err == io.EOF {
			break
		}
		if err == nil {
			err = p.Txn(&rec)
		}
		if err != nil {
			return err
		}
	}
	if t := r.Tail(); t.Torn != "" && !p.json {
		_, err = fmt.Fprintf(p.w, "# %s ends at offset %d in a torn record: %s\n",
			name, t.Offset, t.Torn)
	}
	return err
}

// Begin implements [timetravel.Reader].
func (*logPrinter) Begin(*timetravel.Run) error { return nil }

// Txn implements [timetravel.Reader].
func (p *logPrinter) Txn(rec *storage.Record) error {
	p.times.Add(rec.Header.Zxid, timetravel.TimeOf(&rec.Header))
	selected := p.znodes
	if rec.Header.Type == proto.OpEtcd {
		selected = p.keys
	}
	if !p.only.HasTime(timetravel.TimeOf(&rec.Header)) {
		return nil
	}
	v := decodeTxn(rec, p.data)
	switch {
	case selected != nil && !v.names(selected):
		return nil
	case p.json:
		return p.line(v, "")
	}
	return v.print(p.w)
}

// names reports whether the operation, or one in it, names a path or a key of a set.
func (o *opEntry) names(set timetravel.Names) bool {
	switch {
	case o.Path != "" && set.Has(o.Path), slices.ContainsFunc(o.Paths, set.Has):
		return true
	case o.Etcd != nil && o.Etcd.keys != nil && set.Overlaps(*o.Etcd.keys):
		return true
	}
	return slices.ContainsFunc(o.Ops, func(sub opEntry) bool { return sub.names(set) })
}
