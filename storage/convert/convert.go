// Package convert turns the data of a stopped server into a data directory for Apache ZooKeeper,
// and an etcd snapshot into one for zebu.
package convert

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/text/ui"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
)

// ForZooKeeper creates dir as a data directory for Apache ZooKeeper, from the data of a stopped
// server. It prints what it does not copy, and what to do next.
func ForZooKeeper(w ui.Results, cfg *conf.Config, dir string) (err error) {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists; choose a new directory", dir)
	}
	if err := datadir.CheckLinks(cfg); err != nil {
		return err
	}
	o, err := datadir.OpenOffline(cfg, zap.NewNop())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	if err := w.Print(nil, describeDropped(o)); err != nil {
		return err
	}
	if err := o.WriteForZooKeeper(dir); err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\nCreated %s with the state at zxid %v: %d znodes and %d sessions.\n",
		dir, o.Zxid(), o.Znodes(), o.Sessions())
	fmt.Fprintf(&b, "In zoo.cfg set dataDir=%s", ui.AbsPath(dir))
	if filepath.Clean(cfg.DataLogDir) != filepath.Clean(cfg.DataDir) {
		fmt.Fprintf(&b, ", and remove dataLogDir=%s or set it to an empty directory",
			cfg.DataLogDir)
	}
	b.WriteString(". The user that ZooKeeper runs as must own the directory.\n")
	return w.Print(ui.Object{
		"dataDir":                 ui.AbsPath(dir),
		"zxid":                    o.Zxid().String(),
		"znodes":                  o.Znodes(),
		"sessions":                o.Sessions(),
		"omittedEtcdKeys":         o.Etcd.Keys,
		"omittedEtcdTransactions": o.Etcd.Txns,
	}, b.String())
}

// describeDropped describes the data that the new directory will not contain.
func describeDropped(o *datadir.Offline) string {
	e := &o.Etcd
	if e.Dir == "" && e.Txns == 0 {
		return "There is no etcd data. ZooKeeper can also open the original directory.\n"
	}
	var b strings.Builder
	b.WriteString("Not copied, because ZooKeeper does not support it:\n")
	switch {
	case e.Dir == "":
	case e.Err != nil:
		fmt.Fprintf(&b, "  the etcd keys in %s, which cannot be read: %v\n", e.Dir, e.Err)
	default:
		fmt.Fprintf(&b,
			"  the etcd keys in %s: %d keys at revision %d, %d leases and %d users at zxid %v; "+
				"%s with the history\n",
			e.Dir, e.Keys, e.Revision, e.Leases, e.Users, e.Zxid, ui.Bytes(e.Size))
	}
	fmt.Fprintf(&b, "  %d etcd transactions in the logs", e.Txns)
	if e.Txns > 0 {
		fmt.Fprintf(&b, ", the last one %v", e.Last)
	}
	if e.Dir != "" && e.Err == nil && e.Later > 0 {
		fmt.Fprintf(&b, "; the keys do not include %d of them", e.Later)
	}
	b.WriteString("\n")
	return b.String()
}

// FromEtcd creates the data directory dir from an etcd snapshot, and prints what to do next.
func FromEtcd(w ui.Results, cfg *conf.Config, file, dir string) error {
	made, err := datadir.ImportEtcd(cfg, file, dir, zap.NewNop())
	if err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b,
		"Created %s: %d keys at revision %d, %d leases and %d users at zxid %v; %s with the "+
			"history.\n",
		dir, made.Keys, made.Revision, made.Leases, made.Users, made.Zxid, ui.Bytes(made.Size))
	parent := filepath.Dir(ui.AbsPath(dir))
	if hasEtcdMember(parent) && filenames.MemberDir(parent) == ui.AbsPath(dir) {
		fmt.Fprintf(&b, "When all members have their directories, start 'zebu etcd' with "+
			"--data-dir=%s\n", parent)
	} else if ui.AbsPath(cfg.DataDir) != ui.AbsPath(dir) {
		fmt.Fprintf(&b, "In zoo.cfg set dataDir=%s\n", ui.AbsPath(dir))
	}
	if !cfg.Etcd.Addr.IsSet() {
		b.WriteString("In zoo.cfg set etcd.clientPort, so that clients can reach the keys.\n")
	}
	if cfg.Distributed() {
		b.WriteString("Create the directories of the other servers from the same file before you " +
			"start any server.\n")
	}
	b.WriteString("The user that zebu runs as must own the directory.\n")
	return w.Print(ui.Object{
		"dataDir":  ui.AbsPath(dir),
		"zxid":     made.Zxid.String(),
		"keys":     made.Keys,
		"revision": made.Revision,
		"leases":   made.Leases,
		"users":    made.Users,
	}, b.String())
}

func hasEtcdMember(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, "member"))
	return err == nil
}
