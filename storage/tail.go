package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"zebu/proto"
)

// This file decides whether an invalid record means that the log ends or that it is damaged. The
// package documentation explains the rules.

// sectorSize is the smallest unit that disks write atomically.
const sectorSize = 512

// maxZxidDistance limits the search for a valid record after a damaged one. The zxid of that record
// must be at most this far from the last good zxid.
const maxZxidDistance = 1 << 20

// classify decides what the invalid record at the current offset means. raw contains the whole
// record, or is nil if its length cannot be right. problem says what is wrong with it. classify
// returns io.EOF and sets r.tail if the log ends here. It returns a [CorruptError] if the log is
// damaged.
func (r *LogReader) classify(raw []byte, problem string) error {
	r.tail = Tail{Offset: r.off}
	t, found, nonZero, err := r.nextTrailer()
	if err != nil {
		return err
	}
	var damage string
	switch {
	case !nonZero:
		return io.EOF
	case found && t.end == r.off:
		r.tail.Synced = t.synced
		return io.EOF
	case found && t.end < r.off:
		r.tail.Synced = t.end
	case found:
		r.tail.Synced = t.synced
		damage, err = r.corruptionBefore(t, problem)
	case r.trailers:
		damage, err = r.corruptionBeforeRecord(problem)
	default:
		damage, err = r.corruptionWithoutTrailer(raw, problem)
	}
	if err != nil {
		return err
	}
	if damage != "" {
		return &CorruptError{r.name, r.off, damage}
	}
	r.tail.Torn = problem
	return io.EOF
}

// nextTrailer returns the first trailer after the current offset. nonZero reports whether there is
// anything other than zeros.
func (r *LogReader) nextTrailer() (t trailer, found, nonZero bool, err error) {
	err = r.scan(r.off, r.size, 0, func(at int64, b []byte) bool {
		if zeros(b) {
			return true
		}
		nonZero = true
		firstSector := (sectorSize - at%sectorSize) % sectorSize
		for i := firstSector; i < int64(len(b)) && !found; i += sectorSize {
			t, found = parseTrailer(b[i:], at+i)
		}
		return !found
	})
	return t, found, nonZero, err
}

// corruptionBefore returns what is wrong with the record at the current offset. It returns "" if
// the record was never written completely. t is the trailer of its batch or of a later one.
func (r *LogReader) corruptionBefore(t trailer, problem string) (string, error) {
	if t.synced > r.off {
		return fmt.Sprintf("%s, but everything before offset %d was durable",
			problem, t.synced), nil
	}
	empty, err := r.emptySectors(t.synced, t.end)
	if err != nil || empty > t.empty {
		return "", err
	}
	return problem + ", but its batch was written completely", nil
}

// corruptionBeforeRecord handles a log whose last trailer is missing. That means that the last
// batch was not written completely. But the record at the current offset can belong to an earlier
// batch.
func (r *LogReader) corruptionBeforeRecord(problem string) (string, error) {
	next, err := r.findRecord(r.off + 1)
	if err != nil || next < 0 {
		return "", err
	}
	empty, err := r.emptySectors(r.off, next)
	if err != nil || empty > 0 {
		return "", err
	}
	return fmt.Sprintf("%s, but a complete record follows at offset %d", problem, next), nil
}

// corruptionWithoutTrailer handles logs without trailers, which ZooKeeper and older versions of
// zebu have written.
func (r *LogReader) corruptionWithoutTrailer(raw []byte, problem string) (string, error) {
	next, err := r.findRecord(r.off + 1)
	if err != nil {
		return "", err
	}
	if next >= 0 {
		return fmt.Sprintf("%s, but a complete record follows at offset %d", problem, next), nil
	}
	if raw != nil {
		eor := raw[len(raw)-1]
		if eor == proto.TxnEOR || (eor != 0 && isChecksumValid(raw)) {
			return problem, nil
		}
	}
	whole, err := r.onlyLengthIsWrong()
	if err != nil || !whole {
		return "", err
	}
	return problem + ", but its transaction is complete", nil
}

// onlyLengthIsWrong reports whether the record at the current offset is the last one and only its
// length is wrong. Such a record ends with the last byte of the file that is not 0.
func (r *LogReader) onlyLengthIsWrong() (bool, error) {
	last := r.off
	err := r.scan(r.off, r.size, 0, func(at int64, b []byte) bool {
		if n := len(bytes.TrimRight(b, "\x00")); n > 0 {
			last = at + int64(n) - 1
		}
		return true
	})
	length := last - r.off - frameSize
	if err != nil || length < minTxnSize || length > int64(r.maxRecord) {
		return false, err
	}
	return r.hasRecordAt(r.off, int(length))
}

// scan calls f with successive parts of the file between two offsets, until f returns false. Each
// part overlaps the previous one by overlap bytes. If overlap is 0, the parts end at sector
// boundaries.
func (r *LogReader) scan(off, to int64, overlap int, f func(at int64, b []byte) bool) error {
	const size = 256 << 10
	buf := make([]byte, min(size, max(0, to-off)))
	for off < to {
		b := buf[:min(size-off%sectorSize, int64(len(buf)), to-off)]
		n, err := r.f.ReadAt(b, off)
		if err != nil && !errors.Is(err, io.EOF) {
			return r.readError(off, err)
		}
		if n == 0 || !f(off, b[:n]) || off+int64(n) >= to {
			return nil
		}
		off += int64(max(n-overlap, 1))
	}
	return nil
}

func (r *LogReader) readError(off int64, err error) error {
	return fmt.Errorf("read %s at offset %d: %w", r.name, off, err)
}

// emptySectors counts the sectors between two offsets that contain only zeros.
func (r *LogReader) emptySectors(from, to int64) (n int32, err error) {
	err = r.scan(from, to, 0, func(at int64, b []byte) bool {
		n += emptySectors(b, at)
		return true
	})
	return n, err
}

// findRecord returns the offset of the first valid record at or after off that can follow the last
// good record, according to its zxid. It returns -1 if there is none.
func (r *LogReader) findRecord(off int64) (int64, error) {
	const head = frameSize + 20 // up to and including the zxid in the header of the transaction
	found := int64(-1)
	var readErr error
	err := r.scan(off, r.size, head-1, func(at int64, b []byte) bool {
		for i := 0; i+head <= len(b); i++ {
			// The checksum has 4 bytes in a field of 8. So the first 4 bytes are 0, which excludes
			// most offsets.
			if binary.BigEndian.Uint32(b[i:]) != 0 || !r.mayBeHeader(b[i:i+head]) {
				continue
			}
			whole, err := r.hasRecordAt(at+int64(i), int(binary.BigEndian.Uint32(b[i+8:])))
			if whole || err != nil {
				found, readErr = at+int64(i), err
				return false
			}
		}
		return true
	})
	return found, errors.Join(err, readErr)
}

// mayBeHeader reports whether b can be the beginning of a record that follows the last good
// one.
func (r *LogReader) mayBeHeader(b []byte) bool {
	length := int32(binary.BigEndian.Uint32(b[8:]))
	if length < minTxnSize || int64(length) > int64(r.maxRecord) {
		return false
	}
	z := proto.Zxid(binary.BigEndian.Uint64(b[frameSize+12:]))
	if z <= r.last {
		return false
	}
	if z.Epoch() == r.last.Epoch() {
		return z-r.last <= maxZxidDistance
	}
	return z.Counter() <= maxZxidDistance
}

// hasRecordAt reports whether there is a valid record at off with a transaction of length bytes. It
// ignores the length field.
func (r *LogReader) hasRecordAt(off int64, length int) (bool, error) {
	n := frameSize + length + eorSize
	if int64(n) > r.size-off {
		return false, nil
	}
	var eor [1]byte
	if _, err := r.f.ReadAt(eor[:], off+int64(n)-1); err != nil {
		return false, r.readError(off, err)
	}
	if eor[0] != proto.TxnEOR {
		return false, nil
	}
	b := make([]byte, n)
	if _, err := r.f.ReadAt(b, off); err != nil {
		return false, r.readError(off, err)
	}
	return isChecksumValid(b), nil
}

// isChecksumValid reports whether the checksum of a record is correct.
func isChecksumValid(raw []byte) bool {
	return binary.BigEndian.Uint64(raw) == uint64(checksumOf(raw[frameSize:len(raw)-1]))
}
