package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"zebu/internal/monitor/status"
	"zebu/internal/sys/sleep"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/keyspace"
	"zebu/zab"
)

// TransferLeadership implements admin.Node.
func (s *Server) TransferLeadership(
	ctx context.Context, to proto.ServerID,
) (proto.ServerID, error) {
	before, leader := s.Term()
	self := s.env.Config.Quorum.ServerID
	switch {
	case !s.loop.isMember():
		return proto.NoServer, errors.New("a standalone server cannot transfer leadership")
	case leader != self:
		return leader, status.ErrNotLeader
	case to == self:
		return self, nil
	case to != proto.NoServer && !mayLead(s.loop.role.Load(), to):
		return self, fmt.Errorf("server %d is not a voter eligible to lead", to)
	}
	if err := s.transfer(ctx, to); err != nil {
		return self, explainTransfer(err, to)
	}
	return s.awaitSuccessor(ctx, before, to)
}

// transfer asks the loop once for a leadership transfer, and waits until this server's role has
// ended or the transfer has failed.
func (a *etcdAPI) transfer(ctx context.Context, to proto.ServerID) error {
	c := &etcdCall{
		Call:    replica.Call{Transfer: &replica.Transfer{To: to}},
		done:    make(chan struct{}, 1),
		timeout: time.NewTimer(keyspace.RequestTimeout),
	}
	defer c.timeout.Stop()
	_, err := a.callOnce(ctx, c)
	return err
}

func mayLead(r *roleState, id proto.ServerID) bool {
	return r.config.Voters().Has(id) && r.config.Verifier().Weight(id) != 0
}

// explainTransfer returns the error of a leadership transfer in an operator's words.
func explainTransfer(err error, to proto.ServerID) error {
	switch {
	case errors.Is(err, mvcc.ErrNoLeader), errors.Is(err, mvcc.ErrFenced),
		errors.Is(err, zab.ErrEnded):
		return errors.New("this server lost leadership during the transfer")
	case errors.Is(err, replica.ErrTransferAborted):
		return errors.New("the successor did not catch up in time; this server is still the leader")
	case errors.Is(err, zab.ErrBadSuccessor):
		return fmt.Errorf("server %d is not in sync with the leader", to)
	case errors.Is(err, zab.ErrNoSuccessor):
		return errors.New("no other server can take over: the in-sync followers are not a " +
			"quorum, or all of them are shutting down or have disk problems")
	case errors.Is(err, zab.ErrTransferInProgress):
		return errors.New("another leadership transfer is in progress")
	case errors.Is(err, zab.ErrReconfigPending):
		return errors.New("a reconfiguration is in progress")
	}
	return err
}

// awaitSuccessor returns the leader of an epoch after before. It also returns an error if that is
// not the server that was wanted.
func (s *Server) awaitSuccessor(
	ctx context.Context, before proto.Epoch, want proto.ServerID,
) (proto.ServerID, error) {
	ctx, cancel := context.WithTimeout(ctx, keyspace.RequestTimeout)
	defer cancel()
	for !s.env.Stopping() && sleep.For(ctx, stopCheck) {
		epoch, leader := s.Term()
		isOther := want == proto.NoServer && leader != s.env.Config.Quorum.ServerID
		switch {
		case epoch <= before || leader == proto.NoServer:
		case leader == want || isOther:
			return leader, nil
		default:
			return leader, fmt.Errorf("server %d was elected instead", leader)
		}
	}
	return proto.NoServer, errors.New("this server stepped down, but has not joined a new leader")
}
