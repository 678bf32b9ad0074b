package configcheck

import (
	"fmt"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/storage/inuse"
)

// notInEffect begins each warning about a setting that ZooKeeper has and zebu would not. Package
// conf uses the same words for the settings in shell files.
const notInEffect = "is not in effect"

// IsLost reports whether a warning is about a setting that a migration would lose.
func IsLost(w conf.Warning) bool { return strings.HasPrefix(w.Message, notInEffect) }

// IsUnwrittenLog reports whether a warning is about a log file that only ZooKeeper would write.
func IsUnwrittenLog(w conf.Warning) bool { return strings.HasPrefix(w.Message, "is not written") }

// WarnOfLostOptions compares c with the ZooKeeper that runs with the same zoo.cfg, if there is one.
// Only its process shows the options that a unit of systemd or a script has added.
func WarnOfLostOptions(c *conf.Config) {
	zk := inuse.FindZooKeeper(c.File)
	if zk == nil {
		return
	}
	running, _ := conf.Inspect(conf.Options{File: c.File, Define: zk.Define})
	own := map[string]string{}
	for _, v := range c.Values() {
		own[v.Key] = v.Value
	}
	for _, v := range running.Values() {
		// Properties without an effect keep their prefix.
		matters := v.Source.Kind == conf.FromFlag && !strings.HasPrefix(v.Key, "zookeeper.")
		isNamed := func(w conf.Warning) bool {
			return IsLost(w) && strings.TrimPrefix(w.Key, "zookeeper.") == v.Key
		}
		if !matters || own[v.Key] == v.Value || slices.ContainsFunc(c.Warnings(), isNamed) {
			continue
		}
		c.Warn(conf.Warning{
			Source: v.Source,
			Key:    v.Key,
			Message: fmt.Sprintf("%s: the running ZooKeeper (process %d) has the value %s. Pass "+
				"it to zebu with -D or in SERVER_JVMFLAGS", notInEffect, zk.PID, v.Value),
			Severity: conf.Serious,
		})
	}
}
