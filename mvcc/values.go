package mvcc

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Values are the keys and values that the response of a write still lacks: those of a transaction's
// ranges, and previous values. A small request can ask for more than fits into memory. So applying
// it only selects the versions, and the caller reads them without the Store.
type Values struct {
	readList
	fills []func(*pb.RangeResponse) // each copies the result of a read into the response
	view  View                      // shared by the reads
}

// Fill completes the response. It calls grow as [Read.Answer] does. After an error the response is
// unchanged, and Fill may be called again.
func (v *Values) Fill(grow func(size int) error) error {
	answers, err := v.answer(grow)
	for i, answer := range answers {
		v.fills[i](answer)
	}
	return err
}

// LimitReads is like [Read.LimitReads].
func (v *Values) LimitReads(cancel <-chan struct{}) { limitReads(v.view, cancel) }

// Close releases the storage, which cannot be closed before that. v may be nil.
func (v *Values) Close() {
	if v != nil && v.view != nil {
		v.view.Close()
	}
}

// readLater leaves a read to [Values.Fill], which passes its result to fill.
func (w *writer) readLater(read *Read, fill func(*pb.RangeResponse)) {
	read.retainPending(w.s, read.versions)
	if len(read.versions) > len(read.pending) {
		read.view = w.openView()
	}
	w.values.add(read)
	w.values.fills = append(w.values.fills, fill)
}

// readPreviousLater is readLater for the versions that an operation has replaced.
func (w *writer) readPreviousLater(versions []version, fill func(*pb.RangeResponse)) {
	w.readLater(&Read{request: &pb.RangeRequest{}, versions: versions, selected: len(versions)}, fill)
}

// rangeLater selects the keys of a transaction's range, if a caller can get them.
func (w *writer) rangeLater(r *pb.RangeRequest) (*pb.RangeResponse, error) {
	w.s.counts.Ranges++
	response := &pb.RangeResponse{}
	if !w.hasCaller || !w.values.hasRoom(w.s) {
		return response, nil
	}
	read, err := w.s.selectRange(r, w.revision(), math.MaxInt)
	if err == nil {
		w.readLater(read, func(answer *pb.RangeResponse) { *response = *answer })
	}
	return response, err
}

// readList has the reads of one response.
type readList struct {
	reads  []*Read
	memory int64 // what their keys need besides their names and values
	err    error // why the list is incomplete
}

// The memory for a key that is selected, for its rank, and for a key that is returned, in bytes.
const (
	selectedKeyBytes = 16
	rankBytes        = 8
	returnedKeyBytes = 112
)

// SelectedKeyBytes returns the memory for each key that a request selects, without its value.
func SelectedKeyBytes(r *pb.RangeRequest) int64 {
	if isRanked(r) {
		return selectedKeyBytes + rankBytes
	}
	return selectedKeyBytes
}

func (l *readList) add(r *Read) {
	l.reads = append(l.reads, r)
	// A read also has room for the keys that its filter has rejected.
	l.memory += int64(max(r.selected, r.wanted)) * SelectedKeyBytes(r.request)
	if n, _ := r.returned(); !filtered(r.request) {
		l.memory += int64(n) * returnedKeyBytes
	}
}

// hasRoom reports whether another range may be selected. Each one can select all keys again.
func (l *readList) hasRoom(s *Store) bool {
	if l.memory > s.maxResponse {
		l.err = errTooManyKeys
	}
	return l.err == nil
}

// rangeOverhead is the most that a range adds to a response besides its keys.
const rangeOverhead = 48

// answer returns the results of the reads. It first calls grow once for all sizes that the index
// has, so a response that is too large fails before a value is read.
func (l *readList) answer(grow func(int) error) ([]*pb.RangeResponse, error) {
	if l.err != nil {
		return nil, l.err
	}
	known := 0
	for _, read := range l.reads {
		read.others = len(l.reads) - 1
		if read.keepsAll() {
			known += valueBytes(read.versions)
		}
	}
	if known > 0 {
		if err := grow(known + len(l.reads)*rangeOverhead); err != nil {
			return nil, err
		}
	}
	growBeyond := func(size int) error {
		if size > 0 && size <= known {
			known -= size
			return nil
		}
		return grow(size)
	}
	answers := make([]*pb.RangeResponse, len(l.reads))
	for i, read := range l.reads {
		var err error
		if answers[i], err = read.Answer(growBeyond); err != nil {
			return nil, err
		}
	}
	return answers, nil
}
