// Package checklist has the rows of docs/reference/checks.md that a server's configuration decides.
// A server records those that it fails with its start, so that 'zebu doctor' learns them from any
// machine.
package checklist

import (
	"path/filepath"
	"slices"
	"strings"

	"zebu/conf"
)

// Row is a setting that is valid, but not fit for production.
type Row struct {
	Key     string
	Problem string // it begins with the key
	Remedy  string

	fails func(*conf.Config) bool
}

// The keys of rows about which a running server tells more.
const (
	DataDirKey    = "dataDir"
	DataLogDirKey = "dataLogDir"
	CompactionKey = "etcd.autoCompactionRetention"
)

// WordsKey is the key of the row that 'zebu config check' reports too.
const WordsKey = "4lw.commands.whitelist"

const moveData = "The operating system deletes files there. Move the data to a directory such as " +
	"/var/lib/zebu."

var rows = []Row{
	{
		Key:     "forceSync",
		Problem: "forceSync is no",
		Remedy:  "A power failure loses acknowledged writes. Remove the setting.",
		fails:   func(c *conf.Config) bool { return !c.Log.ForceSync },
	},
	{
		Key:     "skipACL",
		Problem: "skipACL is yes",
		Remedy:  "Every client can read and change all nodes. Remove the setting.",
		fails:   func(c *conf.Config) bool { return c.Tree.SkipACL && !c.Etcd.Member },
	},
	{
		Key:     "zebu.exists.skipACL",
		Problem: "zebu.exists.skipACL is true",
		Remedy: "Every client can see and watch the metadata of protected nodes. Give clients that " +
			"call exists the permission r, and remove the setting.",
		fails: func(c *conf.Config) bool { return c.Tree.SkipExistsACL },
	},
	{
		Key:     "zebu.session.derivedPasswords",
		Problem: "zebu.session.derivedPasswords is true",
		Remedy:  "Any client can take over a session. Remove the setting, unless you are rolling back.",
		fails:   func(c *conf.Config) bool { return c.Session.DerivedPasswords },
	},
	{
		Key:     "ssl.quorum.hostnameVerification",
		Problem: "ssl.quorum.hostnameVerification is off, and members trust the CA of clients",
		Remedy: "A client's certificate can join as a member, and read all data. Turn the " +
			"verification on, or give the members a CA of their own.",
		fails: func(c *conf.Config) bool {
			q := &c.QuorumSSL
			checksNames := q.HostnameVerification && q.ClientHostnameVerification
			return c.QuorumTLS() && !checksNames && q.TrustStore.Location == c.SSL.TrustStore.Location
		},
	},
	{
		Key:     WordsKey,
		Problem: "4lw.commands.whitelist allows cons, dump, wchc or wchp",
		Remedy: "They show sessions and paths to any client, despite ACLs. List only other " +
			"commands, and not *.",
		fails: func(c *conf.Config) bool {
			return slices.ContainsFunc(c.FourLetterWords, func(word string) bool {
				return slices.Contains([]string{"cons", "dump", "wchc", "wchp", "*"}, word)
			})
		},
	},
	{
		Key:     DataDirKey,
		Problem: "dataDir is a temporary directory",
		Remedy:  moveData,
		fails:   func(c *conf.Config) bool { return leadsToTemporary(c.DataDir) },
	},
	{
		Key:     DataLogDirKey,
		Problem: "dataLogDir is a temporary directory",
		Remedy:  moveData,
		fails: func(c *conf.Config) bool {
			return c.DataLogDir != c.DataDir && leadsToTemporary(c.DataLogDir)
		},
	},
	{
		Key:     "autopurge.purgeInterval",
		Problem: "autopurge.purgeInterval is not set",
		Remedy: "Old logs fill the disk, unless an external job removes them. Set " +
			"autopurge.purgeInterval=1.",
		fails: func(c *conf.Config) bool { return c.Snapshot.PurgeInterval <= 0 },
	},
	{
		Key:     "db.autocreate",
		Problem: "db.autocreate is not false",
		Remedy: "Servers that all lose their disks form an empty ensemble. Set " +
			"db.autocreate=false once the ensemble runs.",
		fails: func(c *conf.Config) bool {
			return c.Distributed() && c.Log.AutoCreateDB && !c.Etcd.Member
		},
	},
	{
		Key:     CompactionKey,
		Problem: "etcd.autoCompactionRetention is not set",
		Remedy: "Writes fail at the quota, unless a client compacts the history, as Kubernetes " +
			"does. Set it, or --auto-compaction-retention of 'zebu etcd', for example to 1h.",
		fails: func(c *conf.Config) bool {
			return c.Etcd.Addr.IsSet() && c.Etcd.Period == 0 && c.Etcd.Keep == 0
		},
	},
	{
		Key:     "metricsProvider.className",
		Problem: "metricsProvider.className and the AdminServer serve no metrics to other hosts",
		Remedy: "Without alerts, a server failure can go unnoticed until a second server fails. " +
			"Let Prometheus scrape /metrics on either port; see docs/monitoring.md.",
		fails: func(c *conf.Config) bool {
			onAdmin := c.Admin.Enabled && !c.Admin.Addr.IsLoopback()
			onOwnPort := c.Metrics.Prometheus && !c.Metrics.Addr.IsLoopback()
			return !onAdmin && !onOwnPort && !c.Etcd.Member
		},
	},
}

// Unfit returns the rows that a configuration fails.
func Unfit(c *conf.Config) []Row {
	return slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return !r.fails(c) })
}

// Encode returns the keys of rows as one text.
func Encode(unfit []Row) string {
	var keys []string
	for _, r := range unfit {
		keys = append(keys, r.Key)
	}
	return strings.Join(keys, ",")
}

// Decode is the inverse of [Encode]. It leaves out the rows that only later versions have.
func Decode(text string) []Row {
	keys := strings.Split(text, ",")
	isOther := func(r Row) bool { return !slices.Contains(keys, r.Key) }
	return slices.DeleteFunc(slices.Clone(rows), isOther)
}

// temporaryDirs lose their files at a reboot, or after some days.
var temporaryDirs = []string{"/tmp/", "/var/tmp/", "/dev/shm/", "/run/", "/var/run/"}

// IsTemporary reports whether an absolute path is in a temporary directory.
func IsTemporary(path string) bool {
	contains := func(dir string) bool { return strings.HasPrefix(path+"/", dir) }
	return slices.ContainsFunc(temporaryDirs, contains)
}

// leadsToTemporary is like [IsTemporary] for a directory of this machine, which may be relative or
// a link.
func leadsToTemporary(dir string) bool {
	path, _ := filepath.Abs(dir)
	target, _ := filepath.EvalSymlinks(path) // the directory need not exist
	return IsTemporary(path) || IsTemporary(target)
}
