package container

import (
	"cmp"
	"path/filepath"
	"slices"
)

// volumes are the directories for snapshots and for transaction logs.
type volumes struct {
	data, log string
	mount     string // exists only if the user has mounted a volume of this image; may be empty
	isBitnami bool
}

// hasData reports whether a server has written to the data directory.
func (v volumes) hasData() bool { return hasFiles(v.data+"/version-2", "*") }

func hasLogs(dir string) bool { return hasFiles(dir+"/version-2", "log.*") }

// knownVolumes returns the directories of each image. Those of the official image come first.
func (c *container) knownVolumes() []volumes {
	log := c.get("ZOO_DATA_LOG_DIR")
	confluent, bitnami := c.path("/var/lib/zookeeper"), c.path("/bitnami/zookeeper")
	all := []volumes{
		{data: c.directory("ZOO_DATA_DIR"), log: c.directory("ZOO_DATA_LOG_DIR")},
		{data: confluent + "/data", log: cmp.Or(log, confluent+"/log"), mount: confluent},
		{
			data:      bitnami + "/data",
			log:       cmp.Or(log, bitnami+"/data"),
			mount:     c.path("/bitnami"),
			isBitnami: true,
		},
	}
	if debezium := c.path("/zookeeper"); exists(debezium + "/data") {
		all = append(all,
			volumes{data: debezium + "/data", log: cmp.Or(log, debezium+"/txns"), mount: debezium})
	}
	// The image wurstmeister/zookeeper has the version in the path.
	dirs, _ := filepath.Glob(c.path("/opt/zookeeper*/data"))
	// A volume can also be mounted one level above the place where its image would have it.
	for _, dir := range []string{confluent, bitnami} {
		if exists(dir + "/version-2") {
			dirs = append(dirs, dir)
		}
	}
	for _, dir := range dirs {
		all = append(all, volumes{data: dir, log: cmp.Or(log, dir), mount: dir})
	}
	return all
}

// findVolumes returns the directories that have data. If none has, it prefers those of another
// image that the user has mounted. ZOO_DATA_DIR takes precedence.
func (c *container) findVolumes() volumes {
	all := c.knownVolumes()
	if named := all[0]; c.isGiven("ZOO_DATA_DIR") {
		for _, v := range all[1:] {
			if v.data == filepath.Clean(named.data) && v.hasData() && !hasLogs(named.log) {
				return c.findLogs(v)
			}
		}
		return named
	}
	used := slices.DeleteFunc(slices.Clone(all), func(v volumes) bool { return !v.hasData() })
	if len(used) > 1 {
		c.failf("both %s and %s have data: remove the unwanted volume",
			used[0].data, used[1].data)
	}
	if len(used) > 0 {
		return c.findLogs(used[0])
	}
	if i := slices.IndexFunc(all, func(v volumes) bool { return exists(v.mount) }); i >= 0 {
		return c.findLogs(all[i])
	}
	return all[0]
}

// findLogs corrects the directory for logs of another image. Snapshots alone would silently lack
// the latest writes.
func (c *container) findLogs(v volumes) volumes {
	if v.mount == "" || c.isGiven("ZOO_DATA_LOG_DIR") {
		return v
	}
	inData := v.data + "/log"
	switch official := c.directory("ZOO_DATA_LOG_DIR"); {
	case hasLogs(v.log):
	case exists(inData):
		v.log = inData
	case hasLogs(v.data):
		v.log = v.data
	case v.log == v.data && hasLogs(official):
		v.log = official // the user may have given ZOO_DATA_LOG_DIR its default value
	case v.log == v.data || exists(v.log):
	case hasFiles(v.data+"/version-2", "snapshot.*"):
		c.failf("%s has snapshots, but the volume %s with their logs is missing: mount it. "+
			"To start without the latest writes, create the directory %s", v.data, v.log, inData)
	default:
		v.log = inData // only the data directory is known to be a volume
	}
	return v
}
