package lab

import (
	"bytes"
	"slices"
	"sort"
	"strings"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
	"zebu/znode"
)

// zebuIO is the [replica.MemberIO] of a node.
type zebuIO struct{ *zebuNode }

func (n zebuIO) Deliver() (err error) {
	for more := true; more && err == nil; {
		more, err = n.m.Deliver(100)
	}
	n.m.TakeSnapshots() // the lab's snapshots are lists of transactions
	return err
}

func (n zebuIO) Write(writes []zab.Write) error {
	for _, w := range writes {
		if w.Kind == zab.AppendTxn {
			n.append(w.Txn)
			continue
		}
		out := n.diskWrite(w)
		switch w.Kind {
		case zab.AcceptEpoch, zab.EnterEpoch: // an fsync of the file, then one of its directory
			n.s.Write(Write{Kind: "epoch", Index: -1, Persist: func() {}})
		case zab.SaveConfig:
			c, _ := quorum.ParseConfig(string(w.Config)) // the member has made the text
			out.Persist = func() { n.disk.lastSeen = c }
		case zab.Truncate:
			n.history = through(n.history, w.Zxid)
		case zab.InstallSnapshot:
			n.history = through(n.receivedSnapshot, w.Zxid)
			n.receivedSnapshot, n.receivingSnapshot = n.history, false
		}
		out.Done = func(bool) { n.step(func() { n.wrote(w) }) }
		n.s.Write(out)
	}
	return nil
}

func (n *zebuNode) append(t zab.Txn) {
	n.history = append(n.history, t)
	if n.Accepts() {
		n.recordProgress()
		n.s.Proposed(zebuCommand(t.Data), int64(t.Zxid.Epoch()), int64(t.Zxid.Counter()))
	}
	n.writeTxn(t, func(more bool) {
		if !more && !n.truncateFailed {
			n.step(func() { n.m.Synced(t.Zxid) })
		}
	})
}

func (n *zebuNode) wrote(w zab.Write) {
	switch {
	case w.Kind == zab.Truncate && n.truncateFailed:
		n.history = n.disk.history()
		n.m.CannotTruncate()
	case w.Kind == zab.Truncate && !n.r.SurvivesTruncation(w.Zxid):
		n.m.DiskWriteDone(n.readDisk())
	default:
		n.m.DiskWriteDone(nil)
	}
}

func (n zebuIO) SendNotifications(messages []election.Message) error {
	for _, m := range messages {
		if h := m.Heartbeat; h != nil {
			n.s.Send(int(m.To), &Message{
				Name:  "beat",
				Epoch: int64(h.Epoch),
				Index: -1,
				Bytes: len(h.Append(nil)),
				Body:  h,
			})
			continue
		}
		if m.Notification.State == proto.Looking {
			n.recordVote(n.m.Vote())
		}
		n.sendNotification(&m)
	}
	return nil
}

func (n zebuIO) SendMessages(messages []zab.Message) error {
	for _, m := range messages {
		if m.Packet.Type == proto.PacketSnap {
			n.snapshots[int(m.To)] = through(n.history, m.Packet.Zxid)
		}
		n.send(&m)
	}
	return nil
}

func (n zebuIO) CloseLink(d zab.Drop) error {
	n.closeLink(int(d.ID))
	return nil
}

func (n zebuIO) QueryLog(q zab.LogQuery) error {
	n.s.after(0, func() { n.step(func() { n.m.LogQueryResult(q, n.disk.queryLog(q)) }) })
	return nil
}

func (n zebuIO) SetConfig(c *quorum.Config) error {
	n.disk.config, n.disk.lastSeen = c, n.m.LastSeen()
	n.s.RecordVoters(voters(c))
	return nil
}

func (n zebuIO) SetRole(r *replica.Role) error {
	n.closeLinks()
	n.roles++
	n.leaderID, n.serving, n.receivingSnapshot = int(max(0, r.Leader)), false, false
	note := ""
	if r.Err != nil {
		note = r.Err.Error()
	}
	n.s.RecordRole(strings.ToLower(r.State.String()), n.leaderID, int64(n.disk.current), note)
	if r.State != proto.Looking { // the writes of the last role are complete
		n.truncateFailed = false
	}
	if r.State == proto.Following {
		n.dial(r.Leader)
	}
	return nil
}

func (zebuIO) ServeObservers() error { return nil }

// receiveSnapshot loads the snapshot in a SNAP packet, and collects the transactions after it.
func (n *zebuNode) receiveSnapshot(p *zabPacket) {
	switch {
	case p.Type == proto.PacketSnap:
		n.receivedSnapshot, n.receivingSnapshot = p.state, true
		n.check(n.m.SnapshotLoaded(n.load(n.m.NewLoader(), p.state), p.Zxid))
	case p.Type == proto.PacketProposal && n.receivingSnapshot:
		n.receivedSnapshot = append(n.receivedSnapshot, zab.Txn{Zxid: p.Zxid, Data: p.Data})
	}
}

// readDisk returns a replica with the history that is on the disk.
func (n *zebuNode) readDisk() *replica.Replica {
	r := n.newReplica()
	if z := n.disk.snapZxid; z != 0 {
		n.check(n.load(r.Loader(), n.disk.snap).Finish(z))
	}
	return n.replay(r, n.disk.history()[len(n.disk.snap):])
}

func (n *zebuNode) newReplica() *replica.Replica {
	return replica.New(replica.Options{
		ServerID:          n.id(),
		Tick:              n.timing().Tick,
		SyncLimit:         n.timing().SyncLimit,
		MaxSessionTimeout: sessionTimeout,
		Znode:             znode.Options{Reconfig: n.reconfig(), SkipACL: true, MaxBuffer: 1 << 20},
	})
}

// load passes the state after some transactions to a loader.
func (n *zebuNode) load(l *replica.Loader, txns []zab.Txn) *replica.Loader {
	var file bytes.Buffer
	n.check(storage.EncodeSnapshot(&file, n.replay(n.newReplica(), txns).Image()))
	n.check(storage.DecodeSnapshot(&file, l))
	return l
}

func (n *zebuNode) replay(r *replica.Replica, txns []zab.Txn) *replica.Replica {
	for _, t := range txns {
		var header proto.TxnHeader
		d := proto.NewDecoder(t.Data)
		header.Decode(&d)
		n.check(r.Replay(&header, d.Rest()))
	}
	return r
}

// through returns the transactions up to z.
func through(txns []zab.Txn, z proto.Zxid) []zab.Txn {
	return slices.Clip(txns[:sort.Search(len(txns), func(i int) bool { return txns[i].Zxid > z })])
}
