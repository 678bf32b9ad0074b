package znode

import (
	"errors"

	"zebu/proto"
	"zebu/quorum"
)

// Ensemble is the state of the ensemble that the leader's planner needs for a reconfiguration
// (docs/protocol/reconfiguration.md#the-reconfig-operation).
type Ensemble struct {
	// Config is the last proposed configuration, whether it is committed or not. The planner does
	// not modify it.
	Config *quorum.Config
	// Pending is set if Config is not committed yet. Another reconfiguration then fails.
	Pending bool
	// Synced contains the leader and its synced followers, without observers. The new configuration
	// must have a quorum among them.
	Synced                   quorum.Set
	Standalone, MultiAddress bool
}

// SetEnsemble sets the state of the ensemble. A leader must call it before it plans a
// reconfiguration. Before the first call, reconfigurations fail, as on a standalone server. The
// planner keeps e.Synced.
//
// After the planner has planned a reconfiguration, it treats it as pending. While that transaction
// is outstanding, callers must set Pending too.
func (p *Planner) SetEnsemble(e Ensemble) { p.ensemble = e }

// ProposedConfig returns the configuration that the last planned transaction proposes. Its version
// is the zxid of the transaction. It returns nil if the transaction is not a reconfiguration or has
// failed.
func (p *Planner) ProposedConfig() *quorum.Config { return p.proposedConfig }

// planReconfig plans a reconfiguration. The transaction writes the text of the new configuration to
// /zookeeper/config and sets the version of that node to -1. The errors and the order of the checks
// are those of Apache ZooKeeper.
func (p *Planner) planReconfig(dst []byte, d *proto.Decoder) ([]byte, proto.ErrCode) {
	var r proto.ReconfigRequest
	r.Decode(d)
	switch {
	case d.Err() != nil:
		return dst, proto.ErrMarshalling
	case !p.o.t.opts.Reconfig:
		return dst, proto.ErrReconfigDisabled
	case p.req.SessionErr != proto.OK:
		return dst, p.req.SessionErr
	}
	next, err := p.ensemble.next(&r)
	if err != proto.OK {
		return dst, err
	}
	next.Version = p.o.zxid
	var node state
	if err := p.lookupPermitted(proto.ConfigPath, proto.PermWrite, &node); err != proto.OK {
		return dst, err
	}
	text := next.String()
	node.dataSet(p.o.zxid, p.now, -1)
	node.size = int32(len(text))
	p.o.put(proto.ConfigPath, &node)
	p.proposedConfig = next
	p.ensemble.Config, p.ensemble.Pending = next, true
	t := proto.SetDataTxn{Path: proto.ConfigPath, Data: []byte(text), Version: -1}
	return t.Append(dst), proto.OK
}

// next returns the configuration that r requests, without a version.
func (e *Ensemble) next(r *proto.ReconfigRequest) (*quorum.Config, proto.ErrCode) {
	switch {
	case e.Config == nil:
		return nil, proto.ErrUnimplemented
	case e.Pending:
		return nil, proto.ErrReconfigInProgress
	case r.CurConfigID != -1 && proto.Zxid(r.CurConfigID) != e.Config.Version:
		return nil, proto.ErrBadVersion
	}
	rules := quorum.Rules{Standalone: e.Standalone, MultiAddress: e.MultiAddress}
	next, err := e.Config.Next(r, rules)
	switch {
	case errors.Is(err, quorum.ErrMalformed):
		return nil, proto.ErrMarshalling
	case err != nil:
		return nil, proto.ErrBadArguments
	case !next.Verifier().HasQuorum(e.Synced):
		return nil, proto.ErrNewConfigNoQuorum
	}
	return next, proto.OK
}

// ConfigOf returns the text of the configuration that a transaction proposes, for
// [quorum.ParseConfig]. It returns false if the transaction is not a reconfiguration. body is the
// transaction without its header, and text aliases it.
func ConfigOf(op proto.OpCode, body []byte) (text []byte, ok bool) {
	if op != proto.OpReconfig {
		return nil, false
	}
	d := proto.NewDecoder(body)
	d.Str()
	text = d.Buf()
	return text, d.Err() == nil
}

// SetConfig writes a configuration to /zookeeper/config without a transaction. It is needed for the
// first configuration and for those that were committed while this server was not connected.
//
// As in ZooKeeper (ZKDatabase.initConfigInZKDatabase), the node's version becomes -1, its mzxid the
// version of the configuration and its mtime now. Its watches fire. [Tree.LastZxid] and the digest,
// which does not cover the node, do not change.
//
// ZooKeeper calls it in these cases:
//
//   - At the start, before it reads the snapshot and the log. The configuration therefore remains
//     only if the database is empty, and the first snapshot then contains it.
//   - On a learner, after it has received a snapshot, TRUNC or DIFF and before it applies the
//     following transactions. It writes the learner's committed configuration, which is that of
//     zoo.cfg without reconfigEnabled.
//   - With reconfigEnabled, when a configuration is committed or received, and on a leader before
//     it starts to serve. The transaction that proposed the configuration is applied later and
//     then sets the time.
func (t *Tree) SetConfig(c *quorum.Config, now proto.Millis, res *Result) {
	res.reset(proto.OpReconfig)
	t.addReserved() // a snapshot of ZooKeeper 3.4 does not contain the node
	res.Path = proto.ConfigPath
	h := proto.TxnHeader{Zxid: c.Version, Time: now}
	x := txn{path: proto.ConfigPath, data: []byte(c.String()), version: -1}
	res.Err = t.applySetData(&h, &x, &res.Stat, res)
}
