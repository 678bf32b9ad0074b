package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/storage/datadir"
	"zebu/storage/voting"
)

// askTimeout is how long the other members may take to answer.
const askTimeout = 5 * time.Second

// AskByElection asks the other members of a zoo.cfg for their votes.
func AskByElection(ctx context.Context, cfg *conf.Config) (answers []recovery.Report, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	notifications, err := askMembers(ctx, cfg, zap.NewNop())
	for id, n := range notifications {
		answers = append(answers, reportFrom(id, &n))
	}
	return answers, err
}

// reportFrom decodes the report in a notification of any release.
func reportFrom(id proto.ServerID, n *proto.Notification) recovery.Report {
	s := &n.Recovery
	r := recovery.Report{ID: id, Has: s.Own, Accepted: s.Epoch, HasAuth: s.HasAuth}
	// A leader without etcd keys does not serve. One without any data does not say that it does.
	r.Serves = n.History.Serving || (n.State == proto.Leading && !n.History.Exists)
	if !s.Exists { // the zxid is that of the best candidate that it knows
		r.Legacy, r.Has = true, proto.Position{Origin: n.History.Origin, Zxid: n.Zxid}
		r.Serves = r.Serves || n.State == proto.Leading || n.State == proto.Following
	}
	if c, err := quorum.ParseConfig(n.Config); err == nil && n.Config != "" {
		r.Quorum = c.Verifier()
	}
	switch {
	case s.Standing != "":
		r.Standing = recovery.Standing(s.Standing)
	case s.Pending:
		r.Standing = recovery.Recovered
	case r.Has.Zxid <= 0:
		r.Standing = recovery.Empty
	case s.Intact || r.Legacy:
		r.Standing = recovery.Intact
	case n.State == proto.Observing && n.Leader == proto.NoServer && n.History.Exists:
		r.Standing, r.Has.Origin = recovery.Outside, recovery.Branch(s.Epoch)
	default:
		r.Standing = recovery.Damaged
	}
	return r
}

// report returns what the stopped server would report if it ran.
func (s *oldState) report() recovery.Report {
	q, tree, record := &s.cfg.Quorum, s.Replica.Tree(), s.Disk.VotingRecord
	r := recovery.Report{ID: q.ServerID, Standing: recovery.Intact, Accepted: s.Disk.AcceptedEpoch}
	if s.cfg.Distributed() {
		r.Quorum = q.Config.Verifier()
	}
	r.Ensemble, r.Earlier = s.Replica.EnsembleID(), quorum.ParseLineage(record.Lineage)
	r.Has = proto.Position{Origin: tree.Origin(), Zxid: s.Replica.Applied()}
	basis, hasBasis := tree.Basis()
	isPending := hasBasis && r.Accepted == tree.Origin().Epoch()
	if s.remains != nil {
		r.Has = s.remains.Basis
	} else if isPending {
		r.Has = basis
	}
	if record.OutsideIn != 0 && !isPending {
		r.Has.Origin = recovery.Branch(record.OutsideIn)
	}
	switch {
	case s.Damage != "": // a running member would not have compared its keys with such a history
		r.Standing, r.Has.LostKeys = recovery.Damaged, false
	case s.BadKeys != nil || s.Disk.KeysDiffer:
		r.Standing = recovery.BadKeys
	case s.Replica.Applied() <= 0 || record.AwaitsHistory:
		r.Standing = recovery.Empty
	case s.isEmptySnapshot():
		r.Standing, r.Has = recovery.New, proto.Position{}
	case record.OutsideIn != 0:
		r.Standing = recovery.Outside
	case isPending:
		r.Standing = recovery.Recovered
	}
	return r
}

// isEmptySnapshot reports whether the server has joined an epoch in which nothing was written.
func (s *oldState) isEmptySnapshot() bool {
	var root proto.Stat
	tree := s.Replica.Tree()
	tree.Stat(tree.Lookup("/"), &root)
	hasKeys := s.Keys != nil && s.Keys.Store.Revision() > 1
	return s.Replica.Applied().Counter() == 0 && tree.Origin()|root.Pzxid|root.Mzxid == 0 && !hasKeys
}

// AskByConnecting finds the members of 'zebu etcd' whose peer URL accepts a connection. It learns
// nothing about their data, but needs no certificates.
func AskByConnecting(ctx context.Context, cfg *conf.Config) (answers []recovery.Report, _ error) {
	dialer := net.Dialer{Timeout: askTimeout}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range cfg.Quorum.Config.Members {
		if m.ID == cfg.Quorum.ServerID {
			continue
		}
		asking.Go(func() {
			for _, a := range m.Addrs {
				peerURL := proto.HostPort{Host: a.Host, Port: a.Quorum}
				c, err := dialer.DialContext(ctx, "tcp", peerURL.String())
				if err != nil {
					continue
				}
				_ = c.Close()
				mu.Lock()
				defer mu.Unlock()
				answers = append(answers, recovery.Report{ID: m.ID})
				return
			}
		})
	}
	asking.Wait()
	return answers, nil
}

// askOthers returns the answers of the other members that run, in the order of their ids.
func (j *job) askOthers(ctx context.Context) ([]recovery.Report, error) {
	if j.Ask == nil || !j.cfg.Distributed() {
		return nil, nil
	}
	answers, err := j.Ask(ctx, j.cfg)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return nil, fmt.Errorf("query the other members: %w", err)
	}
	slices.SortFunc(answers, func(a, b recovery.Report) int { return cmp.Compare(a.ID, b.ID) })
	return answers, nil
}

// A copy of a member's directory that is simply started takes the connections of its original.
const (
	copyAdvice     = "If it is a copy, do not start it with these server lines"
	etcdCopyAdvice = "If it is a copy, start it only with --force-new-cluster, a new --name and " +
		"URLs of its own, while its original runs"
)

// check returns why the command must change nothing, with advice for this kind of server.
func (j *job) check(old *oldState, others []recovery.Report) error {
	action, ifCopy := recovery.Alone, copyAdvice
	if j.AcceptLoss {
		action = recovery.AcceptLoss
	}
	if j.cfg.Etcd.Member {
		ifCopy = etcdCopyAdvice
	}
	switch err := recovery.Check(action, old.report(), others); {
	case errors.Is(err, recovery.ErrNoData) && j.cfg.Quorum.OraclePath != "" && len(others) == 0:
		return nil // with an oracle, one new server is a quorum
	case errors.Is(err, recovery.ErrServing):
		return fmt.Errorf("%w. Nothing was changed. If this server belongs to that ensemble, "+
			"start it instead. If it refuses to join, stop it and run: %s. If that ensemble has "+
			"the wrong data, stop it first. %s", err, datadir.RejoinCommand(j.cfg), ifCopy)
	case errors.Is(err, recovery.ErrNoLoss):
		return fmt.Errorf("%w. Nothing was changed. If this server belongs to that ensemble, "+
			"start it instead. If no leader is elected, stop all servers and try again. "+
			"%s", err, ifCopy)
	case err != nil:
		return fmt.Errorf("%w. Nothing was changed", err)
	case !j.AcceptLoss:
		return nil
	case old.isIntact() && j.needsNoOthers(old):
		return recovery.ErrAccepted // it can start as it is
	}
	return j.checkAccess(old, others)
}

// needsNoOthers reports whether the server is alone, and may continue its history by itself.
func (j *job) needsNoOthers(old *oldState) bool {
	if voters, err := datadir.DroppedVoters(j.cfg, old.store); err != nil || voters != "" {
		return false
	}
	if !j.cfg.Distributed() {
		return true
	}
	self := quorum.NewSet(j.cfg.Quorum.ServerID)
	_, err := voting.Lineage(old.store, old.Replica.Applied()) // the file may be corrupt
	return err == nil && j.cfg.IsAlone() && old.report().Earlier.HasQuorums(self)
}
