package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/conf"
	"zebu/conf/samehost"
	"zebu/internal/client/fourletter"
)

const healthTimeout = 5 * time.Second

// checkZooKeeperHealth sends ruok to the container's server. It passes without a quorum, because it
// is the liveness probe too.
func (c *container) checkZooKeeperHealth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.getDuration("ZOO_HC_TIMEOUT"), healthTimeout))
	defer cancel()
	if err := c.err(); err != nil {
		return err
	}
	env := func(name string) string { return c.values[name] }
	dir := c.chooseConfDir()
	if jaas := dir + "/" + jaasFile; exists(jaas) {
		c.addJavaOptions(jaasOption + jaas)
	}
	cfg, err := conf.Load(conf.Options{File: dir + "/zoo.cfg", Env: env})
	if err != nil {
		return err
	}
	port := cfg.Client.Addr
	if !port.IsSet() {
		port = cfg.Client.SecureAddr
	}
	addr := samehost.Address(port.Host, &net.TCPAddr{Port: port.Port})
	answer, err := fourletter.Ask(ctx, samehost.Dialer(cfg), addr, "ruok")
	if err != nil {
		return fmt.Errorf("send ruok to %s: %w", addr, err)
	}
	if answer != "imok" {
		return fmt.Errorf("%s responded to ruok with %q", addr, answer)
	}
	return nil
}

// checkEtcdHealth makes a linearizable read at the first advertised client URL. It needs no
// password, because the server has asked a quorum before it checks the user of this request.
func (c *container) checkEtcdHealth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	c.translateEtcd()
	client, err := c.newEtcdClient("")
	if err != nil {
		return err
	}
	url, _, _ := strings.Cut(c.values["ETCD_ADVERTISE_CLIENT_URLS"], ",")
	urls := []string{cmp.Or(url, "http://127.0.0.1:2379")}
	return client.callAny(ctx, urls, func(ctx context.Context, cluster pb.ClusterClient) error {
		_, err := cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		if errors.Is(err, rpctypes.ErrGRPCUserEmpty) ||
			errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
			return nil
		}
		return err
	})
}
