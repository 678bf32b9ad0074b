package container

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"zebu/conf/etcdflags"
)

var (
	// etcdServerVariable matches variables that configure an etcd server, and not its clients.
	etcdServerVariable = regexp.MustCompile(`^ALLOW_NONE_AUTHENTICATION|^ETCD_(NAME$|DATA_DIR|` +
		`LISTEN_|ADVERTISE_|INITIAL_|DISCOVERY|CONFIG_FILE|ROOT_PASSWORD|CLIENT_CERT_AUTH|CFG_)`)
	zooKeeperVariable = regexp.MustCompile(`^(ZOO|ZOOKEEPER)_|^ALLOW_ANONYMOUS_LOGIN`)
	// bitnamiEtcdKey matches the variables that stand for keys of etcd's configuration file.
	bitnamiEtcdKey = regexp.MustCompile(`^ETCD_CFG_`)
	// bitnamiClientTLS matches those among them whose flag lacks the word client.
	bitnamiClientTLS = regexp.MustCompile(
		`^CLIENT_(CERT_FILE|KEY_FILE|CLIENT_CERT_AUTH|TRUSTED_CA_FILE|AUTO_TLS)$`)
)

// bitnamiEtcdVariables are those of etcd's own variables for which Bitnami's image has NAME_FILE.
const bitnamiEtcdVariables = `NAME LOG_LEVEL LISTEN_CLIENT_URLS ADVERTISE_CLIENT_URLS
	INITIAL_CLUSTER LISTEN_PEER_URLS INITIAL_ADVERTISE_PEER_URLS INITIAL_CLUSTER_TOKEN AUTO_TLS
	CERT_FILE KEY_FILE TRUSTED_CA_FILE CLIENT_CERT_AUTH PEER_AUTO_TLS`

// workingDir is the image's working directory.
const workingDir = "/usr/local"

// wantsEtcd reports whether the container's default command must run etcd, as those of etcd's
// images do. That is so if it has variables or volumes for etcd, and none for ZooKeeper.
func (c *container) wantsEtcd() bool {
	hasVolume := exists(c.path("/bitnami/etcd")) || exists(c.path("/opt/bitnami/etcd")) ||
		c.officialEtcdDir() != ""
	forEtcd := hasVolume || len(c.given(etcdServerVariable)) > 0
	forZooKeeper := len(c.given(zooKeeperVariable)) > 0 ||
		exists(c.directory("ZOO_CONF_DIR")+"/zoo.cfg") ||
		slices.ContainsFunc(c.knownVolumes(), volumes.hasData)
	return forEtcd && !forZooKeeper
}

// officialEtcdDir returns the working directory of etcd's own image if the user has mounted a
// volume for it, or "". etcd creates its data directory there by default. It was / in early images.
func (c *container) officialEtcdDir() string {
	isInImage := exists(c.path("/docker-entrypoint.sh"))
	switch {
	case !isInImage:
	case hasFiles(c.path("/"), "*.etcd"):
		return c.path("/")
	case exists(c.path("/var/lib/etcd")):
		return c.path("/var/lib/etcd")
	}
	return ""
}

// etcdWorkingDir returns the directory in which etcd is to run.
func (c *container) etcdWorkingDir() string {
	if now, _ := os.Getwd(); now == workingDir && !hasFiles(now, "*.etcd") {
		return cmp.Or(c.officialEtcdDir(), ".")
	}
	return "."
}

// runEtcd replaces the process by 'zebu etcd'. args begins with the name etcd.
func (c *container) runEtcd(ctx context.Context, args []string) error {
	password := c.prepareEtcd(args)
	if err := c.err(); err != nil {
		return err
	}
	if dir := c.etcdWorkingDir(); dir != "." {
		if err := os.Chdir(dir); err != nil {
			return err
		}
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	hasVariables := c.isEtcdPod || password != "" || c.isGiven("ALLOW_NONE_AUTHENTICATION")
	if c.mayChangeUser && (hasVariables || exists(c.path("/bitnami/etcd"))) {
		if err := c.becomeEtcdUser(args[1:]); err != nil {
			return err
		}
	}
	if c.isEtcdPod {
		if err := c.admitPod(ctx, args[1:], password); err != nil || ctx.Err() != nil {
			return err
		}
	}
	args = append([]string{self, "etcd"}, args[1:]...)
	if password != "" {
		if err := c.enableRoot(ctx, args, password); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return execute(args, c.environ())
}

// becomeEtcdUser gives the data to the user of Bitnami's image, and becomes that user.
func (c *container) becomeEtcdUser(args []string) error {
	var dirs []string
	if flags, err := etcdflags.Parse(args, c.environ()); err == nil { // or the server reports it
		dirs = slices.Compact([]string{flags.DataDir, cmp.Or(flags.WALDir, flags.DataDir)})
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(dir, 0o750); err != nil { // the user is in root's group
			return err
		}
	}
	return errors.Join(giveTo(bitnamiUser, dirs), become(bitnamiUser))
}

// prepareEtcd translates the variables of Bitnami's image to those of etcd. It returns the password
// of root if the user asks for one.
func (c *container) prepareEtcd(args []string) (password string) {
	anonymous, given := c.getSwitch("ALLOW_NONE_AUTHENTICATION")
	password = c.take("ETCD_ROOT_PASSWORD")
	if given && !anonymous && password == "" {
		c.failf("ALLOW_NONE_AUTHENTICATION is off, so ETCD_ROOT_PASSWORD must be set")
	}
	for _, name := range []string{"ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY"} {
		if c.isOn(name) {
			c.failf("%s is not supported: remove it, and restore with 'zebu restore'", name)
		}
		c.take(name)
	}
	c.isEtcdPod, _ = parseSwitch(c.take("ETCD_ON_K8S"))
	c.take("ETCD_CLUSTER_DOMAIN") // ETCD_INITIAL_CLUSTER has the full names
	c.translateEtcd()
	if file := c.path("/opt/bitnami/etcd/conf/etcd.yaml"); exists(file) {
		c.setEtcdDefault(args, "config-file", file)
	}
	if c.isEtcdSet(args, "config-file") {
		if password != "" {
			c.failf("ETCD_ROOT_PASSWORD cannot be combined with a configuration file: " +
				"remove it, and enable authentication with etcdctl")
		}
		return ""
	}
	if anonymous || password != "" {
		c.setEtcdDefault(args, "listen-client-urls", "http://0.0.0.0:2379")
		c.setEtcdDefault(args, "advertise-client-urls", "http://127.0.0.1:2379")
	}
	c.chooseEtcdData(args, anonymous || password != "")
	c.ignore(zooKeeperVariable, "the container runs etcd")
	return password
}

// chooseEtcdData sets the data directory for Bitnami's variables or volume, unless the user names
// one. A directory that has data comes first, also if it is etcd's own default.
func (c *container) chooseEtcdData(args []string, hasVariables bool) {
	bitnami, own := c.path("/bitnami/etcd/data"), c.directory("ZOO_DATA_DIR")+"/etcd"
	if dir := c.values["ETCD_DATA_DIR"]; dir != "" && !hasFiles(dir, "*") && hasFiles(bitnami, "*") {
		c.failf("ETCD_DATA_DIR points to an empty directory, but %s has data: remove one", bitnami)
	}
	hasVolume := exists(c.path("/bitnami"))
	if c.isEtcdSet(args, "data-dir") || (!hasVolume && !hasVariables) {
		return
	}
	defaults, _ := filepath.Glob(filepath.Join(c.etcdWorkingDir(), "*.etcd"))
	used := slices.DeleteFunc(append(defaults, bitnami, own), func(dir string) bool {
		return !hasFiles(dir, "*")
	})
	switch {
	case len(used) > 1:
		c.failf("both %s and %s have data: select one in ETCD_DATA_DIR", used[0], used[1])
	case len(used) == 1:
		c.setEtcdDefault(args, "data-dir", used[0])
	case hasVolume:
		c.setEtcdDefault(args, "data-dir", bitnami)
	default:
		c.setEtcdDefault(args, "data-dir", own)
	}
}

// translateEtcd replaces the variables NAME_FILE and ETCD_CFG_* by those of etcd.
func (c *container) translateEtcd() {
	for suffix := range strings.FieldsSeq(bitnamiEtcdVariables) {
		if value := c.take("ETCD_" + suffix); value != "" {
			c.values["ETCD_"+suffix] = value
		}
	}
	for _, name := range c.given(bitnamiEtcdKey) {
		suffix := bitnamiEtcdKey.ReplaceAllString(name, "")
		suffix = bitnamiClientTLS.ReplaceAllString(suffix, "$1")
		c.values["ETCD_"+suffix] = c.values[name]
		delete(c.values, name)
	}
}

// take is like get, but removes the variable, about which 'zebu etcd' would warn.
func (c *container) take(name string) string {
	value := c.get(name)
	delete(c.values, name)
	delete(c.values, name+"_FILE")
	return value
}

func etcdVariable(flag string) string {
	return "ETCD_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// isEtcdSet reports whether the arguments or the variables set a flag of etcd.
func (c *container) isEtcdSet(args []string, flag string) bool {
	return c.values[etcdVariable(flag)] != "" || slices.ContainsFunc(args, func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return name == "-"+flag || name == "--"+flag
	})
}

func (c *container) setEtcdDefault(args []string, flag, value string) {
	if !c.isEtcdSet(args, flag) {
		c.values[etcdVariable(flag)] = value
	}
}
