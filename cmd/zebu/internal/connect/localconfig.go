package connect

import (
	"zebu/conf"
	"zebu/server/configcheck"
)

// LocalConfig returns the configuration that o names, or else that of this machine's server, or
// else that of 'zebu server' without a file.
func LocalConfig(o conf.Options) (*conf.Config, error) {
	c, err := localServer(o)
	if c == nil && err == nil {
		return configcheck.Inspect(o)
	}
	return c, err
}
