package shell

import (
	"fmt"
	"maps"
	"strconv"

	"zebu/conf"
)

// Configure reads a file of ZooKeeper client properties, zkCli's -client-configuration. It applies
// jute.maxbuffer, and adds all properties to [Options.TLS].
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
	if o.TLS.Properties == nil {
		o.TLS.Properties = map[string]string{}
	}
	maps.Copy(o.TLS.Properties, properties)
	return nil
}
