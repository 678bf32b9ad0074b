package conf

import (
	"maps"
	"path/filepath"
	"slices"

	"zebu/internal/sys/secondcopy"
)

// EtcdMemberOptions are the sources of the configuration of a server that etcd's flags describe.
type EtcdMemberOptions struct {
	// Settings take precedence over File, an optional zoo.cfg, and that over Defaults.
	Settings map[string]Setting
	File     string
	Defaults map[string]string
	// Flags has the flag that messages name in place of a key.
	Flags map[string]string
	// PlainClients means that no client URL uses TLS.
	PlainClients bool

	DataDir string
	// MembersFile has the server lines, or names a dynamic file next to it. Without it, the
	// configuration is that of a standalone server.
	MembersFile string
}

// reservedKeys are the keys that [EtcdMemberOptions.File] must not have.
var reservedKeys = []string{
	"dataDir", "dataLogDir", "dynamicConfigFile", "standaloneEnabled", "reconfigEnabled",
	"peerType", "observerMasterPort", "sslQuorum", "portUnification",
	"etcd.clientPort", "etcd.clientPortAddress",
}

// LoadEtcdMember is like [Load] for a server that etcd's flags describe. Such a server needs no
// port for ZooKeeper's clients. The caller opens the ports for etcd's clients and for other
// members.
func LoadEtcdMember(o EtcdMemberOptions) (*Config, error) {
	// A key in bad is not reported as missing.
	l := &loader{c: javaDefaults(), bad: map[string]bool{"clientPort": true}}
	c := l.c
	if o.File != "" {
		l.readText(o.File, l.readFile(o.File))
	}
	for _, e := range l.file {
		if isMembershipKey(e.key) || slices.Contains(reservedKeys, e.key) {
			l.fail(e.set.Source, e.key, e.set.Value, "etcd's flags determine this: remove the key")
		}
	}
	maps.Copy(c.settings, o.Settings)
	for key, value := range o.Defaults {
		if _, given := l.setting(find(key)); !given {
			c.settings[key] = Setting{Value: value}
		}
	}
	c.DataDir, c.Etcd.Addr, c.Etcd.Member = o.DataDir, Address("", 0), true
	l.apply()
	l.dropUnusedEtcdTLS(o.PlainClients)
	l.applyNumberedKeys()
	l.readDiscovery()
	l.warnIgnored()
	l.setDerivedValues()
	l.check()
	if o.MembersFile != "" && len(l.errs) == 0 {
		l.readMembersFile(o.MembersFile)
	}
	if len(l.errs) > 0 {
		return nil, o.NameFlags(l.errs)
	}
	o.nameFlagsIn(c.warnings)
	sortWarnings(c.warnings)
	return c, nil
}

func (l *loader) readFile(path string) []byte {
	data, err := secondcopy.Read(path)
	if err != nil {
		l.errs = append(l.errs, &Error{Problem: "read configuration: " + err.Error()})
	}
	return data
}

// readMembersFile makes the server a member of an ensemble that can grow from one server.
func (l *loader) readMembersFile(path string) {
	q := &l.c.Quorum
	l.c.File, q.Standalone, q.Reconfig, q.MultiAddress = path, false, true, true
	entries := l.entries(path, l.readFile(path))
	if len(entries) == 1 && entries[0].key == "dynamicConfigFile" {
		// The path in the file is wrong if the directory has been moved.
		q.DynamicFile = filepath.Join(filepath.Dir(path), filepath.Base(entries[0].set.Value))
		entries = l.readDynamic(q.DynamicFile)
	}
	for _, e := range entries {
		l.addMember(&q.Config, e)
	}
	if err := q.Config.Check(); err != nil {
		l.fail(Source{Kind: FromFile, File: path, Line: 1}, "", "", err.Error())
	}
	l.readNext(path + nextSuffix)
	l.readMyID()
	if q.ServerID < 0 {
		l.checkMyID()
	}
	if me := q.Config.Member(q.ServerID); me != nil {
		q.Observer = me.Observer
	}
}
