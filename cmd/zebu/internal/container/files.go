package container

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/internal/text/textfile"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
)

// user is the owner of a server's process and files.
type user struct{ uid, gid int }

var (
	officialUser = user{1000, 1000} // also that of Confluent's image
	bitnamiUser  = user{1001, 0}
)

// prepareZooKeeper writes zoo.cfg and myid, unless they exist. With changeUser, it first gives the
// volumes to the server's user, and becomes that user. It leaves the volumes of a running server
// alone.
func (c *container) prepareZooKeeper(changeUser bool) error {
	confDir, logDir := c.chooseConfDir(), c.directory("ZOO_LOG_DIR")
	if err := c.linkMountedConfiguration(confDir); err != nil {
		return err
	}
	c.readScripts(confDir+"/java.env", confDir+"/zookeeper-env.sh")
	file := filepath.Join(confDir, "zoo.cfg")
	z, err := c.checkZooKeeper(file)
	if err != nil {
		return err
	}
	dirs := []string{z.volumes.data, z.volumes.log, logDir}
	running := inuse.Check(z.volumes.data, z.volumes.log)
	if running != nil && c.startsServer {
		return exit.With(exit.DataDir, running)
	}
	if running != nil {
		dirs = nil
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	if changeUser {
		u := officialUser
		if z.isBitnami {
			u = bitnamiUser // mounted key stores may be readable only for it
		}
		if err := errors.Join(giveTo(u, dirs), become(u)); err != nil {
			return err
		}
	}
	if z.jaas != "" {
		jaas := filepath.Join(confDir, jaasFile)
		c.addJavaOptions(jaasOption + jaas)
		if err := writeFile(jaas, z.jaas); err != nil {
			return err
		}
	}
	if err := create(file, z.text()); err != nil || running != nil {
		return err
	}
	if err := create(z.volumes.data+"/myid", z.id+"\n"); err != nil || !c.isRunScript {
		return err
	}
	return c.checkPodCertificate()
}

// config reads the server's zoo.cfg. The command reports its errors.
func (c *container) config() *conf.Config {
	env := func(name string) string { return c.values[name] }
	cfg, _ := conf.Inspect(conf.Options{File: c.chooseConfDir() + "/zoo.cfg", Env: env})
	return cfg
}

// prepareCommand prepares a new container, such as that of 'docker compose run', for a command of
// zebu that names the server's zoo.cfg.
func (c *container) prepareCommand(args []string) error {
	file := filepath.Join(c.chooseConfDir(), "zoo.cfg")
	isNew, recovers := !exists(file), slices.Contains(args, "recover")
	namesFile := slices.Contains(args, file) || slices.Contains(args, "--config="+file)
	if !namesFile || (!isNew && !recovers && !slices.Contains(args, "rejoin")) {
		return nil
	}
	isImageRoot := os.Geteuid() == 0 && exists(c.path("/docker-entrypoint.sh"))
	if err := c.prepareZooKeeper(isNew && isImageRoot); err != nil || !recovers {
		return err
	}
	cfg, acceptsLoss := c.config(), slices.Contains(args, "--accept-loss")
	if isNew && !acceptsLoss {
		c.warnf("%s is generated from environment variables: remove the other servers "+
			"from them too", file)
	}
	// A member's logs may be on a volume that this container lacks, and the others would follow it.
	if logs := filenames.Dir(cfg.DataLogDir); acceptsLoss && !cfg.Distributed() && !exists(logs) {
		c.warnf("%s is missing, so only the snapshots are recovered", logs)
		return os.MkdirAll(logs, 0o755)
	}
	return nil
}

// checkZooKeeper returns the server that the variables and an existing zoo.cfg describe.
func (c *container) checkZooKeeper(file string) (*zooKeeper, error) {
	existing, err := conf.ReadProperties(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var z *zooKeeper
	var isMember bool
	if err == nil {
		z = c.describeZooKeeper(c.volumesOf(existing))
		isMember = z.compare(file, existing)
	} else {
		z = c.describeZooKeeper(c.findVolumes())
		isMember = z.servers() > 1
	}
	if isMember {
		z.checkID()
	} else {
		z.checkOtherEnsemble()
	}
	if c.isRunScript {
		z.checkChart()
	}
	z.refuseUnread()
	return z, c.err()
}

// linkMountedConfiguration links the files that the user has mounted for another image into dir.
func (c *container) linkMountedConfiguration(dir string) error {
	others, _ := filepath.Glob(c.path("/opt/zookeeper*/conf"))
	for _, other := range append(others, c.path(bitnamiConfDir)) {
		for _, name := range []string{"zoo.cfg", "java.env", "zookeeper-env.sh"} {
			from, to := filepath.Join(other, name), filepath.Join(dir, name)
			if exists(from) && !exists(to) {
				if err := os.Symlink(from, to); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// volumesOf returns the directories of a zoo.cfg if they are those of an image. Otherwise it
// returns those of the official image, and leaves the directories of the file alone.
func (c *container) volumesOf(file map[string]string) volumes {
	all := c.knownVolumes()
	for _, v := range all[1:] {
		if v.data == filepath.Clean(file["dataDir"]) {
			v.log = cmp.Or(file["dataLogDir"], v.data)
			return v
		}
	}
	return all[0]
}

// compare reports the variables that an existing zoo.cfg contradicts, and returns whether the file
// is that of a member. The variables of the official image give way to the file, as they do there.
func (z *zooKeeper) compare(path string, file map[string]string) (isMember bool) {
	servers, isDynamic := 0, file["dynamicConfigFile"] != ""
	for key := range file {
		if strings.HasPrefix(key, "server.") {
			servers++
		}
	}
	isMember = servers > 1 || isDynamic
	text, _ := textfile.ReadBytes(path) // it has just been read
	lines := strings.Split(string(text), "\n")
	reported := map[string]bool{"": true}
	for _, set := range z.list {
		prefix, _, _ := strings.Cut(set.key, ".")
		isMembership := prefix == "server" || prefix == "group" || prefix == "weight"
		hasMoved := isDynamic && (isMembership || strings.HasSuffix(set.key, "lientPort"))
		isSame := file[set.key] == set.value || slices.Contains(lines, set.line)
		if isSame || hasMoved || reported[set.variable] {
			continue
		}
		reported[set.variable] = true
		isOfficial := set.variable == "ZOO_SERVERS" && strings.Contains(z.get(set.variable), "=")
		isMet := isMembership && isMember
		if critical.MatchString(set.variable) && !isOfficial && !isMet {
			z.failf("%s would have no effect, because %s exists and differs in %s: "+
				"correct the key, or remove the file or the variable", set.variable, path, set.key)
		} else {
			z.warnf("%s has no effect on %s, because %s exists", set.variable, set.key, path)
		}
	}
	return isMember
}

// checkID reports a variable that contradicts the file myid of a member.
func (z *zooKeeper) checkID() {
	path := z.volumes.data + "/myid"
	text, err := textfile.ReadBytes(path)
	switch id := strings.TrimSpace(string(text)); {
	case err != nil || z.idVariable == "" || id == z.id:
	case z.idVariable == "ZOO_MY_ID":
		z.warnf("ZOO_MY_ID has no effect, because %s exists", path)
	default:
		z.failf("%s is %s, but %s has %q: is this the volume of another server?",
			z.idVariable, z.id, path, id)
	}
}

// create writes a file unless it exists.
func create(path, text string) error {
	if exists(path) {
		return nil
	}
	return writeFile(path, text)
}
