package etcdcalls

import (
	"cmp"
	"slices"

	"zebu/proto"
	"zebu/replica/internal/extension"
)

// ask is a question to the leader.
type ask struct {
	id    int64
	calls []*Call
}

// SetURL sets where clients reach this server's etcd API.
func (k *KeySpace) SetURL(url string) { k.url = url }

// AnnounceURL reports this server's URL to the leader, as part of a question.
func (k *KeySpace) AnnounceURL() {
	if k.url != "" && k.store != nil {
		k.askLeader(ClientURLs, 0, nil)
	}
}

// askLeader sends the leader a question.
func (k *KeySpace) askLeader(kind CallKind, value int64, calls []*Call) {
	k.lastAsk++
	k.service.asks = append(k.service.asks, ask{k.lastAsk, calls})
	a := proto.Ask{Kind: kind, ID: k.lastAsk, Value: value}
	if kind == ClientURLs {
		a.Text = k.url
	}
	k.out.Packets = append(k.out.Packets, extension.AskPacket(a))
}

// AskReadIndex asks the leader for a read index. It asks once for all calls that have arrived while
// the previous question was pending, so the number of questions does not grow with the load. The
// leader answers each question as long as it leads.
func (k *KeySpace) AskReadIndex() {
	if s := k.service; s != nil && len(s.readers) > 0 && s.readIndexAsk == 0 {
		k.askLeader(ReadIndex, 0, s.readers)
		s.readers = nil
		s.readIndexAsk = k.lastAsk
	}
}

// HandleAnswer handles the leader's answer to a question.
func (k *KeySpace) HandleAnswer(a proto.Ask) {
	s := k.service
	if s == nil {
		return
	}
	if a.ID == s.readIndexAsk {
		s.readIndexAsk = 0
	}
	i, found := slices.BinarySearchFunc(s.asks, a.ID, func(q ask, id int64) int {
		return cmp.Compare(q.id, id)
	})
	if !found {
		return
	}
	calls := s.asks[i].calls
	s.asks[i].calls = nil
	for len(s.asks) > 0 && s.asks[0].calls == nil {
		s.asks = s.asks[1:]
	}
	for _, c := range calls {
		if c.Kind == ReadIndex {
			k.finishAt(c, proto.Zxid(a.Value))
			continue
		}
		c.Value, c.URLs = a.Value, a.Text
		k.Finish(c, nil)
	}
}

// Confirmed answers a call for a read index or a lease, when a quorum has confirmed that this
// server leads. committed is the last zxid that it has committed, applied or not.
func (k *KeySpace) Confirmed(c *Call, committed proto.Zxid) {
	if c.Kind != ReadIndex {
		k.Finish(c, nil)
		return
	}
	c.Value = int64(committed)
	if Asker(c) != nil {
		k.Finish(c, nil) // the other server waits until the zxid is applied there
		return
	}
	k.finishAt(c, committed)
}

// finishAt answers a call when transaction z has been applied.
func (k *KeySpace) finishAt(c *Call, z proto.Zxid) {
	c.zxid = z
	if z <= k.state.Applied {
		k.Finish(c, nil)
		return
	}
	k.service.waitingForZxid = append(k.service.waitingForZxid, c)
}

// finishAppliedReads answers the calls whose transaction has been applied now.
func (k *KeySpace) finishAppliedReads() {
	s := k.service
	if len(s.waitingForZxid) == 0 {
		return
	}
	left := s.waitingForZxid[:0]
	for _, c := range s.waitingForZxid {
		if c.zxid <= k.state.Applied {
			k.Finish(c, nil)
		} else {
			left = append(left, c)
		}
	}
	clear(s.waitingForZxid[len(left):])
	s.waitingForZxid = left
}
