package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

const (
	fileHeaderSize = 16 // magic, version, dbid
	frameSize      = 12 // checksum and length before each transaction
	eorSize        = 1  // the byte after each transaction
	minTxnSize     = 32 // size of TxnHeader
	logVersion     = 2
	readChunk      = 1 << 20
)

// CorruptError reports that a file is damaged.
type CorruptError struct {
	File   string
	Offset int64
	Reason string
}

// Error returns the file, the offset and the reason.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s: corrupt at offset %d: %s", e.File, e.Offset, e.Reason)
}

// Record is a transaction in a log. Txn and Body are valid until the next call of the reader.
type Record struct {
	Offset int64 // where the record's frame begins in the file
	Header proto.TxnHeader
	Txn    []byte // header, body and usually a digest
	Body   []byte // Txn after the header
}

// bufferedRecord is a record with the bytes that the reader has buffered after it.
type bufferedRecord struct {
	Record
	following []byte // not verified yet
	trailers  bool   // its log was written with trailers
}

// Tail describes the end of a log.
type Tail struct {
	// Offset is the end of the last complete record, or of the file header if there is none. The
	// file can be truncated there.
	Offset int64
	// Torn says what is wrong with the incomplete write at Offset. It is "" if there is none.
	Torn string
	// Synced is the offset up to which the log was certainly durable. It is 0 if that is unknown.
	Synced int64
}

// LogReader reads the records of one log file in order.
type LogReader struct {
	f         vfs.File
	name      string
	size      int64
	maxRecord int
	trailers  bool       // the log was written with trailers
	first     proto.Zxid // the zxid in its name, or else 1

	buf  []byte // buf[at:] has been read from the file and not been returned yet
	at   int
	off  int64 // offset of buf[at] in the file
	last proto.Zxid
	tail Tail
	err  error

	epochEnds []proto.Zxid // the last zxids of the epochs before that of last
}

// OpenLog opens a log file. A transaction of more than maxRecord bytes is treated as damage.
//
// If a server crashes while it creates a log, the header can be missing. If the file is shorter
// than a header or contains only zeros, it is read as an empty log, and Tail.Torn is set.
func OpenLog(fsys vfs.FS, name string, maxRecord int) (*LogReader, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r := &LogReader{f: f, name: name, size: size, maxRecord: maxRecord, first: 1}
	if err := r.readHeader(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return r, nil
}

func (r *LogReader) readHeader() error {
	head, err := r.peek(fileHeaderSize)
	if err != nil {
		return err
	}
	if len(head) < fileHeaderSize || zeros(head) {
		if _, _, nonZero, err := r.nextTrailer(); err != nil {
			return err
		} else if nonZero && len(head) == fileHeaderSize {
			return &CorruptError{r.name, 0, "no file header"}
		}
		r.tail = Tail{Torn: "no file header"}
		r.err = io.EOF
		return nil
	}
	d := proto.NewDecoder(head)
	var h proto.FileHeader
	h.Decode(&d)
	if h.Magic != proto.TxnLogMagic {
		return &CorruptError{r.name, 0,
			fmt.Sprintf("%#x is not the magic number of a transaction log", uint32(h.Magic))}
	}
	if h.Version != logVersion {
		return &CorruptError{r.name, 4, fmt.Sprintf("unknown format version %d", h.Version)}
	}
	r.skip(fileHeaderSize)
	r.trailers = h.DBID == trailersID
	// If the first record is damaged, its expected zxid is derived from the name of the file.
	if df, ok := parseName(r.name, logPrefix); ok {
		r.first, r.last = df.zxid, df.zxid-1
	}
	return nil
}

// Next returns the next record, io.EOF after the last one, or a [CorruptError].
//
// It skips transactions that the log has had before. A ZooKeeper 3.8.0 follower appends them again
// if its synchronisation fails and is repeated.
func (r *LogReader) Next() (Record, error) {
	for {
		last := r.last
		rec, err := r.next()
		z := rec.Header.Zxid
		if err == nil && z.Epoch() > last.Epoch() {
			r.epochEnds = append(r.epochEnds, last)
		}
		if err != nil || z > last || !r.hasRead(z, last) {
			return rec, err
		}
		r.last = last
	}
}

// hasRead reports whether z is among the transactions of this log up to last.
func (r *LogReader) hasRead(z, last proto.Zxid) bool {
	includes := func(end proto.Zxid) bool { return z <= end && z.Epoch() == end.Epoch() }
	return z >= r.first && (includes(last) || slices.ContainsFunc(r.epochEnds, includes))
}

func (r *LogReader) next() (Record, error) {
	if r.err != nil {
		return Record{}, r.err
	}
	rec, raw, problem, err := r.record()
	for err == nil && problem != "" {
		err = r.classify(raw, problem)
		var corrupt *CorruptError
		if !errors.As(err, &corrupt) {
			break
		}
		// A server may be writing this record at the moment. Read it again until it no longer
		// changes.
		before := problem
		r.buf, r.at = r.buf[:0], 0
		if rec, raw, problem, err = r.record(); err == nil && problem == before {
			err = corrupt
		}
	}
	if err != nil {
		r.err = err
		return Record{}, err
	}
	rec.Offset = r.off
	r.last = rec.Header.Zxid
	r.skip(len(raw))
	return rec, nil
}

// Tail describes the end of the log. It is valid after [LogReader.Next] has returned io.EOF.
func (r *LogReader) Tail() Tail { return r.tail }

// Size returns the length of the file when it was opened.
func (r *LogReader) Size() int64 { return r.size }

// Close closes the file.
func (r *LogReader) Close() error { return r.f.Close() }

// record decodes the record at the current offset. raw contains all its bytes. It is nil if the
// length field cannot be right. problem says what is wrong with the record, or is "" if it is
// complete.
func (r *LogReader) record() (rec Record, raw []byte, problem string, err error) {
	const truncated = "the file ends in the middle of a record"
	frame, err := r.peek(frameSize)
	if err != nil {
		return rec, nil, "", err
	}
	if len(frame) < frameSize {
		return rec, nil, truncated, nil
	}
	sum := binary.BigEndian.Uint64(frame)
	length := int32(binary.BigEndian.Uint32(frame[8:]))
	if length < minTxnSize || int64(length) > int64(r.maxRecord) {
		return rec, nil, fmt.Sprintf("invalid transaction length %d", length), nil
	}
	n := frameSize + int(length) + eorSize
	if int64(n) > r.size-r.off {
		return rec, nil, truncated, nil
	}
	raw, err = r.peek(n)
	if err != nil {
		return rec, nil, "", err
	}
	if len(raw) < n { // the file has been truncated since it was opened
		return rec, nil, truncated, nil
	}
	rec.Txn = raw[frameSize : n-1 : n-1]
	d := proto.NewDecoder(rec.Txn)
	rec.Header.Decode(&d)
	rec.Body = d.Rest()
	if eor := raw[n-1]; eor != proto.TxnEOR {
		return rec, raw, fmt.Sprintf("the record ends with %#x", eor), nil
	}
	if got := checksumOf(rec.Txn); uint64(got) != sum {
		return rec, raw, fmt.Sprintf("the transaction has checksum %#x instead of %#x", got,
			sum), nil
	}
	return rec, raw, "", nil
}

// peek returns the next n bytes, or fewer at the end of the file. They are valid until the next
// call of peek.
func (r *LogReader) peek(n int) ([]byte, error) {
	if have := len(r.buf) - r.at; have < n {
		left := int(min(r.size-r.off, math.MaxInt32))
		if cap(r.buf) < n || cap(r.buf) < min(readChunk, left) {
			grown := make([]byte, have, max(n, min(left, max(n+readChunk/2, readChunk))))
			copy(grown, r.buf[r.at:])
			r.buf = grown
		} else {
			r.buf = r.buf[:copy(r.buf[:cap(r.buf)], r.buf[r.at:])]
		}
		r.at = 0
		m, err := r.f.ReadAt(r.buf[have:cap(r.buf)], r.off+int64(have))
		r.buf = r.buf[:have+m]
		if err != nil && err != io.EOF {
			return nil, r.readError(r.off+int64(have), err)
		}
	}
	return r.buf[r.at:min(r.at+n, len(r.buf))], nil
}

// seek continues with the record at an offset. last is the zxid before it.
func (r *LogReader) seek(offset int64, last proto.Zxid) {
	r.buf, r.at, r.off, r.last = r.buf[:0], 0, offset, last
}

func (r *LogReader) skip(n int) {
	r.at += n
	r.off += int64(n)
}

// LogReport is the result of [VerifyLog].
type LogReport struct {
	Txns        int
	First, Last proto.Zxid // 0 if there is no transaction
	Size        int64      // the file's size in bytes
	Tail        Tail
}

// VerifyLog reads a whole log. It checks every record, and that each transaction follows the
// previous one. If [Store.Restore] would refuse the log, VerifyLog returns a [CorruptError] and a
// report on the part before the damage.
//
// nextName is the next log in the directory, or "" for the last one. The log ends where the next
// one begins.
func VerifyLog(fsys vfs.FS, name, nextName string, maxRecord int) (LogReport, error) {
	var rep LogReport
	if st, err := fsys.Stat(name); err == nil {
		rep.Size = st.Size()
	}
	next := noNextLog
	log, _ := parseName(name, logPrefix)
	df, ok := parseName(nextName, logPrefix)
	if ok && filepath.Dir(name) == filepath.Dir(nextName) && df.zxid > log.zxid {
		next = df.zxid
	}
	end := int64(0)
	err := eachRecordBefore(fsys, name, maxRecord, next, func(rec *bufferedRecord) error {
		z := rec.Header.Zxid
		if rep.Txns > 0 && !Follows(rep.Last, z) {
			return gapError(name, rec.Offset, rep.Last, z)
		}
		rep.Txns++
		if rep.Txns == 1 {
			rep.First = z
		}
		rep.Last, end = z, rec.Offset+int64(frameSize+len(rec.Txn)+eorSize)
		return nil
	}, &rep.Tail)
	if err == nil && rep.Tail.Offset == 0 {
		rep.Tail.Offset = end
	}
	return rep, err
}

func gapError(name string, off int64, prev, next proto.Zxid) error {
	return &CorruptError{name, off, fmt.Sprintf("transaction %v does not follow %v", next, prev)}
}

// errStop ends eachRecord early. It is not an error.
var errStop = errors.New("stop")

// eachRecord calls f for every record of a log. At the end of the log it sets tail, unless tail is
// nil.
func eachRecord(
	fsys vfs.FS, name string, maxRecord int, f func(rec *bufferedRecord) error, tail *Tail,
) error {
	r, err := OpenLog(fsys, name, maxRecord)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read only
	return r.each(f, tail)
}

// each is eachRecord for the rest of an open log.
func (r *LogReader) each(f func(rec *bufferedRecord) error, tail *Tail) error {
	for {
		rec, err := r.Next()
		if err == io.EOF {
			break
		}
		if err == nil {
			err = f(&bufferedRecord{rec, r.buf[r.at:], r.trailers})
		}
		if err == errStop {
			return nil
		}
		if err != nil {
			return err
		}
	}
	if tail != nil {
		*tail = r.Tail()
	}
	return nil
}
