package container

import (
	"context"
	"fmt"
	"os"
)

// scriptFlag precedes the name of a program of Bitnami's images. Each of those programs calls the
// entry point in that way (dist/release/bitnami.go).
const scriptFlag = "--bitnami"

const scriptsDir = "/opt/bitnami/scripts/"

const noPEM = "the image cannot make key stores from PEM files: give the chart a secret with " +
	"key stores (docs/reference/charts.md#unsupported-values)"

// runScript does the work of a program that Bitnami's charts call.
func (c *container) runScript(ctx context.Context, name string, args []string) error {
	switch name {
	case "zookeeper/run.sh":
		c.isRunScript = true
		return c.run(ctx, append([]string{"zkServer.sh", "start-foreground"}, args...))
	case "zookeeper/healthcheck.sh":
		return c.checkZooKeeperHealth(ctx)
	case "etcd/run.sh":
		c.mayChangeUser = os.Geteuid() == 0
		return c.runEtcd(ctx, append([]string{"etcd"}, args...))
	case "etcd/healthcheck.sh":
		return c.checkEtcdHealth(ctx)
	case "etcd/preupgrade.sh":
		return c.shrinkEtcd(ctx)
	case "etcd/prestop.sh":
		return nil // most pods that stop come back, so their members stay
	case "etcd/snapshot.sh":
		c.failf("the snapshot job is not supported: set disasterRecovery.enabled=false, and use " +
			"'etcdctl snapshot save' or 'zebu backup'")
	case "libetcd.sh":
		c.failf("libetcd.sh and the defragmentation job are not supported: set " +
			"defrag.enabled=false. zebu frees the space of compacted revisions automatically")
	case "keytool":
		c.failf("keytool is not supported, so %s", noPEM)
	default:
		return fmt.Errorf("%q is not a program of Bitnami's images", name)
	}
	return c.err()
}
