package cli

import (
	"fmt"
	"maps"
	"strconv"

	"zebu/conf"
)

// Configure reads a file of ZooKeeper client properties, zkCli's -client-configuration. It supports
// jute.maxbuffer and the properties for TLS, which it adds to [Options.TLS]. It returns an error
// for properties that ask for SASL, which the shell does not support, and ignores all others.
func (o *Options) Configure(file string) error {
	properties, err := conf.ReadProperties(file)
	if err != nil {
		return fmt.Errorf("-client-configuration: %w", err)
	}
	if value, given := properties["jute.maxbuffer"]; given {
		n, err := strconv.ParseInt(value, 0, 32)
		if err != nil || n <= 0 {
			return fmt.Errorf("%s: jute.maxbuffer=%s: expected a number of bytes", file, value)
		}
		o.MaxFrame = int(n)
	}
	for _, key := range []string{"zookeeper.sasl.clientconfig", "java.security.auth.login.config"} {
		if _, given := properties[key]; given {
			return fmt.Errorf("%s: %s: the shell does not support SASL; use addauth digest",
				file, key)
		}
	}
	if o.TLS.Properties == nil {
		o.TLS.Properties = map[string]string{}
	}
	maps.Copy(o.TLS.Properties, properties)
	return nil
}
