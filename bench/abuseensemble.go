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

	"zebu/internal/dev/peers"
)

// floodedEnsemble is an ensemble of three servers with default settings.
type floodedEnsemble struct {
	*peers.Cluster
	system  string // zebu, Apache or etcd
	etcdAPI bool
	servers []*etcdServer
}

// start starts the servers, and waits until all serve.
func (e *floodedEnsemble) start(ctx context.Context, zebu peers.Factory) error {
	if err := e.addMembers(ctx, zebu); err != nil {
		return err
	}
	if err := e.LaunchAll(); err != nil {
		return err
	}
	for _, m := range e.Members {
		e.servers = append(e.servers, &etcdServer{Server: m.Server, addr: m.EtcdAddr()})
	}
	if e.etcdAPI {
		return awaitEtcd(ctx, e.servers)
	}
	return e.AwaitAll(ctx)
}

func (e *floodedEnsemble) addMembers(ctx context.Context, zebu peers.Factory) (err error) {
	if e.system == "etcd" {
		program, err := peers.Etcd37(ctx)
		if err != nil {
			return err
		}
		return addEtcdMembers(e.Cluster, program, ensembleSize)
	}
	factory := zebu
	if e.system != "zebu" {
		if factory, err = apacheFactory(ctx); err != nil {
			return err
		}
	}
	if err := e.AddMembers(factory, ensembleSize); err != nil {
		return err
	}
	if e.etcdAPI {
		return addEtcdPorts(e.Cluster)
	}
	return nil
}

// clientAddr returns the client address of the leader, or of a follower.
func (e *floodedEnsemble) clientAddr(ctx context.Context, leader bool) (string, error) {
	for _, s := range e.servers {
		leads := strings.Contains(peers.Srvr(s.Addr), "Mode: leader")
		if e.system == "etcd" {
			n, err := e.metric(ctx, s, "etcd_server_is_leader")
			if err != nil {
				return "", err
			}
			leads = n == 1
		}
		switch {
		case leads != leader:
		case e.etcdAPI:
			return s.addr, nil
		default:
			return s.Addr, nil
		}
	}
	return "", errors.New("there is no leader")
}

// elections returns for each member a counter that grows when it takes part in an election.
func (e *floodedEnsemble) elections(ctx context.Context) ([]int, error) {
	counts := make([]int, len(e.servers))
	for i, s := range e.servers {
		var err error
		if counts[i], err = e.electionsOf(ctx, s); err != nil {
			return nil, err
		}
	}
	return counts, nil
}

func (e *floodedEnsemble) electionsOf(ctx context.Context, s *etcdServer) (int, error) {
	if e.system == "etcd" {
		return e.metric(ctx, s, "etcd_server_leader_changes_seen_total")
	}
	return e.metric(ctx, s, "zk_looking_count")
}

// departuresSince returns how often members have left since elections returned before. A member
// that does not report its counter for some time has left once.
func (e *floodedEnsemble) departuresSince(ctx context.Context, before []int) int {
	ctx, cancel := context.WithTimeout(ctx, 2*quietSession)
	defer cancel()
	departures := 0
	for i, s := range e.servers {
		n, err := e.electionsOf(ctx, s)
		for err != nil && wait(ctx, 100*time.Millisecond) == nil {
			n, err = e.electionsOf(ctx, s)
		}
		if err != nil {
			n = before[i] + 1
		}
		departures += n - before[i]
	}
	return departures
}

// metric returns a value from etcd's metrics, or from the answer to mntr.
func (e *floodedEnsemble) metric(ctx context.Context, s *etcdServer, name string) (int, error) {
	var text string
	var err error
	if e.system == "etcd" {
		text, err = etcdMetricsText(ctx, s.addr)
	} else {
		text, err = peers.FourLetterWord(s.Addr, "mntr")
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

func (e *floodedEnsemble) printLogs(out io.Writer) {
	for i, s := range e.servers {
		fmt.Fprintf(out, "server %d:\n%s\n", i+1, s.LogTail(20))
	}
}
