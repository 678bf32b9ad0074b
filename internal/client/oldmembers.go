package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client/fourletter"
	"zebu/proto"
	"zebu/quorum"
)

const versionTimeout = 2 * time.Second

// checkMode refuses a container or TTL node if a member is seen to run ZooKeeper 3.4, which cannot
// apply the transaction. The server lines of 3.4 have no client ports, so it tries the session's.
func (c *Client) checkMode(ctx context.Context, mode proto.CreateMode) error {
	if (mode != proto.Container && !mode.TTL()) || c.lacks34.Load() {
		return nil
	}
	text, _, err := c.Config(ctx, false)
	if errors.Is(err, proto.ErrConnectionLoss) {
		return err
	}
	config, err := quorum.ParseConfig(string(text))
	if err != nil { // 3.4 has no such node
		config = &quorum.Config{}
	}
	addrs := map[string]bool{}
	for _, addr := range c.servers {
		addrs[addr] = true
		_, port, _ := net.SplitHostPort(addr)
		for _, m := range config.Members {
			if m.Client.Port == 0 {
				addrs[net.JoinHostPort(m.Addrs[0].Host, port)] = true
			} else {
				addrs[net.JoinHostPort(m.Addrs[0].Host, strconv.Itoa(m.Client.Port))] = true
			}
		}
	}
	limited, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	var group errgroup.Group
	for addr := range addrs {
		group.Go(func() error {
			text, _ := fourletter.Ask(limited, c.o.Dial, addr, "srvr")
			if s, _ := fourletter.ParseSummary(text); fourletter.IsBefore(s.Version, 5, 0) {
				return fmt.Errorf("%s runs ZooKeeper 3.4, which a container or TTL node would "+
					"break: replace that member first", addr)
			}
			return nil
		})
	}
	err = group.Wait()
	c.lacks34.Store(err == nil && ctx.Err() == nil)
	return err
}
