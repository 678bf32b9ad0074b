package conf

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"zebu/conf/javaopt"
	"zebu/internal/security/certs"
	"zebu/internal/text/textfile"
)

// LocalFile returns the path of the zoo.cfg that zkServer.sh uses on this machine.
func LocalFile(env func(name string) string) string {
	dir := cmp.Or(env("ZOOCFGDIR"), "/etc/zookeeper/conf")
	if dir == imageDir && !hasZooCfg(dir) && hasZooCfg(chartDir) {
		dir = chartDir
	}
	return filepath.Join(dir, cmp.Or(env("ZOOCFG"), "zoo.cfg"))
}

// The image keeps zoo.cfg in imageDir, unless Bitnami's chart has made that read-only.
const (
	imageDir = "/conf"
	chartDir = "/opt/bitnami/zookeeper/conf"
)

func hasZooCfg(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "zoo.cfg"))
	return err == nil
}

// LocalClient returns the certificates with which commands on this machine connect to the port
// secureClientPort of its server and of other servers. names says whether to check the names in the
// certificates of the others.
func (c *Config) LocalClient() (o certs.Options, names bool) {
	return c.SSL.Options("client", "ssl.", certs.Client), c.SSL.HostnameVerification
}

// ClientProperties returns the Java system properties that the environment sets for ZooKeeper's
// command-line client, in CLIENT_JVMFLAGS and JVMFLAGS. If both contain a name, JVMFLAGS counts.
// Under zebu's scripts, the variables that Java reads count too.
func ClientProperties(env func(name string) string) map[string]string {
	properties := map[string]string{}
	options, _ := javaopt.FromEnv(env, "CLIENT_JVMFLAGS", "JVMFLAGS") // the shell reports errors
	for _, o := range options {
		if name, value, ok := o.Property(); ok {
			properties[name] = value
		}
	}
	return properties
}

// ReadProperties reads a Java properties file. The last value of a key counts.
func ReadProperties(file string) (map[string]string, error) {
	data, err := textfile.ReadBytes(file)
	if err != nil {
		return nil, err
	}
	text, _, err := propertiesText(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	parsed, errs := parseProperties(text)
	properties := map[string]string{}
	for _, p := range parsed {
		properties[javaTrim(p.key)] = javaTrim(p.value)
	}
	for _, f := range errs {
		source := Source{Kind: FromFile, File: file, Line: f.line}
		err = errors.Join(err, &Error{Source: source, Problem: f.err.Error()})
	}
	return properties, err
}
