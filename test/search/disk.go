package search

import (
	"bufio"
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
)

// A client's write is the creation of a session, because that needs no earlier request. Writes are
// numbered from 0. The timeout of the session is firstTimeout plus that number, so it identifies
// the write in logs, snapshots and memory. No search lasts so long that a session expires.
const (
	firstTimeout = 1 << 30
	maxWrites    = 8
)

// writeSet has one bit for each write.
type writeSet uint8

func only(write int) writeSet { return 1 << write }

func (s writeSet) contains(o writeSet) bool { return s&o == o }

func (s writeSet) all(yield func(int) bool) {
	for w := range maxWrites {
		if s.contains(only(w)) && !yield(w) {
			return
		}
	}
}

// String names the writes a, b, c and so on.
func (s writeSet) String() string {
	var names []string
	for w := range s.all {
		names = append(names, string(rune('a'+w)))
	}
	return "[" + strings.Join(names, " ") + "]"
}

func writesOf(sessions iter.Seq2[proto.SessionID, int32]) (s writeSet) {
	for _, timeout := range sessions {
		s |= only(int(timeout - firstTimeout))
	}
	return s
}

// writeIn returns the write that a transaction contains, if any.
func writeIn(t zab.Txn) writeSet {
	d := proto.NewDecoder(t.Data)
	var header proto.TxnHeader
	header.Decode(&d)
	if header.Type != proto.OpCreateSession {
		return 0
	}
	return only(int(d.Int32() - firstTimeout))
}

// zxidText formats a zxid as epoch and counter.
func zxidText(z proto.Zxid) string {
	if z < 0 {
		return strconv.FormatInt(int64(z), 10)
	}
	return fmt.Sprintf("%d:%d", z.Epoch(), z.Counter())
}

// snapshot is the encoded state of a replica.
type snapshot struct {
	zxid   proto.Zxid
	data   []byte
	writes writeSet
	config config // in its tree; only a disk sets it
}

func newSnapshot(img *replica.Image, z proto.Zxid) (snapshot, error) {
	var b bytes.Buffer
	err := storage.EncodeSnapshot(&b, img)
	return snapshot{zxid: z, data: b.Bytes(), writes: writesOf(img.Sessions)}, err
}

func (s *snapshot) decode(l *replica.Loader) error {
	return storage.DecodeSnapshot(bufio.NewReaderSize(bytes.NewReader(s.data), 64<<10), l)
}

// disk is what survives a crash. Each write is atomic. Copies share memory, so slices are replaced
// and never changed.
type disk struct {
	accepted, current   proto.Epoch
	snapshot            snapshot // from a leader; a server takes none of its own
	log                 []zab.Txn
	committed, proposed config // the two files of the configuration
	voting              replica.VotingRecord
	damaged             bool        // the history is gone, and no epoch has been entered since
	wiped               bool        // all files are gone, and the server does not know that
	forgotten           proto.Epoch // the accepted epoch before that
	lost                writeSet    // what the damage has destroyed
	starts              int         // sets the wall clock, so that session ids do not repeat
}

func (d *disk) last() proto.Zxid {
	if len(d.log) == 0 {
		return d.snapshot.zxid
	}
	return d.log[len(d.log)-1].Zxid
}

// epoch returns the currentEpoch that a restart finds.
func (d *disk) epoch() proto.Epoch { return max(d.current, d.last().Epoch()) }

// olderThan compares the history with that of a candidate.
func (d *disk) olderThan(epoch proto.Epoch, last proto.Zxid) bool {
	return d.epoch() < epoch || (d.epoch() == epoch && d.last() < last)
}

// newerThan is the reverse of olderThan.
func (d *disk) newerThan(epoch proto.Epoch, last proto.Zxid) bool {
	return d.epoch() > epoch || (d.epoch() == epoch && d.last() > last)
}

func (d *disk) writes() writeSet { return d.writesThrough(d.last()) }

func (d *disk) writesThrough(z proto.Zxid) writeSet {
	s := d.snapshot.writes
	for _, t := range d.log {
		if t.Zxid <= z {
			s |= writeIn(t)
		}
	}
	return s
}

// lastChange returns the configuration of the last reconfiguration in the history, if any.
func (d *disk) lastChange() config {
	for _, t := range slices.Backward(d.log) {
		if c := configIn(t); c.isChange() {
			return c
		}
	}
	if d.snapshot.config.isChange() {
		return d.snapshot.config
	}
	return config{}
}

func (d *disk) append(t zab.Txn) error {
	if t.Zxid <= d.last() {
		return fmt.Errorf("logs %s after %s", zxidText(t.Zxid), zxidText(d.last()))
	}
	d.log = append(slices.Clip(d.log), zab.Txn{Zxid: t.Zxid, Data: bytes.Clone(t.Data)})
	return nil
}

// truncate removes the transactions after z. It returns false if the history does not contain z.
func (d *disk) truncate(z proto.Zxid) bool {
	at := slices.IndexFunc(d.log, func(t zab.Txn) bool { return t.Zxid == z })
	if at < 0 && z != d.snapshot.zxid {
		return false
	}
	d.log = d.log[:at+1]
	return true
}

// damage destroys the history. The epochs and the configurations stay.
func (d *disk) damage() {
	d.damaged, d.lost = true, d.lost|d.writes()
	d.snapshot, d.log = snapshot{}, nil
}

// wipe destroys all files but the configuration.
func (d *disk) wipe() {
	*d = disk{
		committed: d.committed,
		starts:    d.starts,
		wiped:     true,
		forgotten: d.accepted,
		lost:      d.lost | d.writes(),
	}
}

// restore reads the history into an empty replica.
func (d *disk) restore(r *replica.Replica) (*zab.CommitLog, error) {
	if d.snapshot.data != nil {
		l := r.Loader()
		if err := d.snapshot.decode(l); err != nil {
			return nil, err
		}
		if err := l.Finish(d.snapshot.zxid); err != nil {
			return nil, err
		}
	}
	log := zab.NewCommitLog(0)
	for _, t := range d.log {
		decoder := proto.NewDecoder(t.Data)
		var header proto.TxnHeader
		header.Decode(&decoder)
		if err := r.Replay(&header, decoder.Rest()); err != nil {
			return nil, err
		}
		if err := log.Append(t); err != nil {
			return nil, err
		}
	}
	return log, nil
}

func (d *disk) String() string {
	s := fmt.Sprintf("acceptedEpoch %d, currentEpoch %d, writes %v up to %s",
		d.accepted, d.current, d.writes(), zxidText(d.last()))
	if d.committed.isChange() {
		s += fmt.Sprint(", configuration ", d.committed)
	}
	if proposed := d.proposed.after(d.committed); proposed.isChange() {
		s += fmt.Sprint(", proposal ", proposed)
	}
	if d.damaged {
		s += ", damaged"
	}
	return s
}
