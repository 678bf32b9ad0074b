package container

import (
	"os"
	"path/filepath"
	"strings"

	"zebu/server/configcheck"
	"zebu/storage/filenames"
)

const bitnamiConfDir = "/opt/bitnami/zookeeper/conf"

// chooseConfDir returns the directory for zoo.cfg, and passes it on to the command. Bitnami's chart
// makes the root read-only, and mounts a directory of its own.
func (c *container) chooseConfDir() string {
	dir, mounted := c.directory("ZOO_CONF_DIR"), c.path(bitnamiConfDir)
	if c.isGiven("ZOO_CONF_DIR") || exists(dir+"/zoo.cfg") || !exists(mounted) || isWritable(dir) {
		return dir
	}
	c.values["ZOOCFGDIR"] = mounted
	return mounted
}

func isWritable(dir string) bool {
	probe, err := os.MkdirTemp(dir, ".probe")
	return err == nil && os.Remove(probe) == nil
}

// checkChart reports the values of Bitnami's chart for which a change of the image is not enough.
func (z *zooKeeper) checkChart() {
	for _, set := range z.list {
		// The chart's init container can end with 0 although it has made no key store.
		if strings.HasSuffix(set.key, "Store.location") && !exists(set.value) {
			z.failf("%s: %q is missing, and %s", set.variable, set.value, noPEM)
		}
	}
	if z.variableOf(requireSASL) != "ZOO_ENABLE_AUTH" {
		return
	}
	const choice = "ZOO_ENABLE_AUTH makes zebu refuse all clients without SASL, but Bitnami's " +
		"image leaves that to the ACLs. Set ZOO_CFG_" + requireSASL + " to true to refuse them, " +
		"or to false to rely on your ACLs (docs/bitnami.md#zookeeper)"
	zebuHasRun := exists(filepath.Join(z.volumes.data, filenames.Version, filenames.HistoryEndCopy))
	if z.volumes.hasData() && !zebuHasRun {
		z.failf(choice)
	} else {
		z.warnf(choice)
	}
}

// checkPodCertificate stalls the rollout at the first pod that the others would refuse. That pod
// would pass the chart's probes. Only here are all servers known to have the same server lines.
func (c *container) checkPodCertificate() error {
	if err := configcheck.OwnNameError(c.config()); err != nil {
		c.failf("%v. In the chart, set ZOO_CFG_ssl_quorum_hostnameVerification=false in "+
			"extraEnvVars until all pods run with new certificates", err)
	}
	return c.err()
}
