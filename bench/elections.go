package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"zebu/test/harness/peers"
)

// clientAddr returns the client address of the leader, or of a follower.
func (c *cluster) clientAddr(ctx context.Context, leader bool) (string, error) {
	for _, m := range c.Members {
		leads := strings.Contains(peers.Srvr(m.Addr()), "Mode: leader")
		if c.runsEtcd() {
			n, err := c.metric(ctx, m, "etcd_server_is_leader")
			if err != nil {
				return "", err
			}
			leads = n == 1
		}
		switch {
		case leads != leader:
		case c.options.etcdAPI:
			return m.EtcdAddr(), nil
		default:
			return m.Addr(), nil
		}
	}
	return "", errors.New("there is no leader")
}

// elections returns for each member a counter that grows when it takes part in an election.
func (c *cluster) elections(ctx context.Context) ([]int, error) {
	counts := make([]int, len(c.Members))
	for i, m := range c.Members {
		var err error
		if counts[i], err = c.electionsOf(ctx, m); err != nil {
			return nil, err
		}
	}
	return counts, nil
}

func (c *cluster) electionsOf(ctx context.Context, m *peers.Member) (int, error) {
	if c.runsEtcd() {
		return c.metric(ctx, m, "etcd_server_leader_changes_seen_total")
	}
	return c.metric(ctx, m, "zk_looking_count")
}

// departuresSince returns how often members have left since elections returned before. A member
// that does not report its counter for some time has left once.
func (c *cluster) departuresSince(ctx context.Context, before []int) int {
	ctx, cancel := context.WithTimeout(ctx, 2*quietSession)
	defer cancel()
	departures := 0
	for i, m := range c.Members {
		n, err := c.electionsOf(ctx, m)
		for err != nil && wait(ctx, 100*time.Millisecond) == nil {
			n, err = c.electionsOf(ctx, m)
		}
		if err != nil {
			n = before[i] + 1
		}
		departures += n - before[i]
	}
	return departures
}

// metric returns a value from etcd's metrics, or from the answer to mntr.
func (c *cluster) metric(ctx context.Context, m *peers.Member, name string) (int, error) {
	var text string
	var err error
	if c.runsEtcd() {
		text, err = etcdMetricsText(ctx, m.EtcdAddr())
	} else {
		text, err = peers.FourLetterWord(m.Addr(), "mntr")
	}
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) == 2 && f[0] == name {
			return strconv.Atoi(f[1])
		}
	}
	return 0, fmt.Errorf("no metric %s in %.200q", name, text)
}

func etcdMetricsText(ctx context.Context, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), quietSession)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}
