package pbft

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
)

// high returns H, the high water mark.
func (r *Replica) high() Seq { return r.low + 2*r.cfg.Interval }

func (r *Replica) betweenWaterMarks(n Seq) bool { return r.low < n && n <= r.high() }

// extendDigest returns the digest of a state after one more request.
func extendDigest(state [sha256.Size]byte, d Digest) [sha256.Size]byte {
	return sha256.Sum256(binary.BigEndian.AppendUint64(state[:], uint64(d)))
}

func (r *Replica) checkpoint(state []Digest) {
	r.store(Record{Executed: state})
	r.multicast(r.lastCheckpoint)
}

// onCheckpoint collects the proof of a checkpoint. A replica that has not reached the checkpoint
// keeps its log, because it can probably still execute the requests.
func (r *Replica) onCheckpoint(m *Message) {
	if !r.betweenWaterMarks(m.Seq) {
		return
	}
	r.checkpoints[m.Seq] = r.checkpoints[m.Seq].with(m)
	proof := r.checkpoints[m.Seq].filter(m.matches)
	if len(proof) >= r.quorum && m.Seq <= r.lastExecuted() {
		r.store(Record{Stable: proof})
	}
}

// collectGarbage moves the water marks to a stable checkpoint, and discards the log up to it.
func (r *Replica) collectGarbage(proof []*Message) {
	r.low, r.proof = proof[0].Seq, proof
	maps.DeleteFunc(r.log, func(n Seq, _ *entry) bool { return n <= r.low })
	maps.DeleteFunc(r.checkpoints, func(n Seq, _ votes) bool { return n <= r.low })
}

// provesCheckpoint reports whether m.C proves checkpoint m.Seq. The initial state needs no proof.
func (r *Replica) provesCheckpoint(m *Message) bool {
	return m.Seq == 0 || r.isProof(m.C, Checkpoint, r.quorum, func(c *Message) bool {
		return c.Seq == m.Seq && c.matches(m.C[0])
	})
}

// onState takes a stable checkpoint from another replica. One sender is enough, because a quorum
// has signed the digest of the state.
func (r *Replica) onState(m *Message) {
	if !r.provesCheckpoint(m) {
		r.reject(m, "the checkpoint has no proof")
		return
	}
	if m.Seq > r.lastExecuted() {
		if m.Executed == nil {
			return
		}
		var digest [sha256.Size]byte
		for _, d := range m.Executed {
			digest = extendDigest(digest, d)
		}
		if digest != m.C[0].StateDigest {
			r.reject(m, "the state does not match the checkpoint digest")
			return
		}
		r.store(Record{Executed: m.Executed})
	}
	if m.Seq > r.low {
		r.store(Record{Stable: m.C})
	}
	r.executeCommitted()
}
