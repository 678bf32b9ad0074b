package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/adler32"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/level"
)

// memDisk returns a file system in memory.
func memDisk() vfs.FS { return vfs.NewCrashing(func(int) int { return 0 }) }

// contents returns the contents of a file.
func contents(t *testing.T, fsys vfs.FS, name string) []byte {
	t.Helper()
	f, err := fsys.Open(name)
	require.NoError(t, err)
	b, err := io.ReadAll(f)
	require.NoError(t, errors.Join(err, f.Close()))
	return b
}

// setData returns a setData transaction with the given data.
func setData(z proto.Zxid, data []byte) []byte {
	h := proto.TxnHeader{ClientID: 0x100, Cxid: int32(z), Zxid: z, Time: 1_700_000_000_000, Type: proto.OpSetData}
	body := proto.SetDataTxn{Path: "/a", Data: data, Version: int32(z)}
	return body.Append(h.Append(nil))
}

// logState contains two states of a log after a batch.
type logState struct {
	// synced is the state when the batch was synced. After a power failure, the later trailer may
	// be missing.
	synced []byte
	after  []byte // the state when the batch was acknowledged
}

// writeLog appends batches to a new log. Each batch is a list of the data of its transactions.
func writeLog(t *testing.T, batches ...[][]byte) (states []logState) {
	t.Helper()
	disk, synced := memDisk(), []byte(nil)
	opt := options("/data")
	opt.PreallocBytes = 8 << 10
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpSync {
			synced = contents(t, disk, name)
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	z := proto.Zxid(0)
	for _, data := range batches {
		var b Batch
		for _, d := range data {
			z++
			b.Add(z, setData(z, d))
		}
		require.NoError(t, s.Log().Append(&b))
		states = append(states, logState{synced, contents(t, disk, s.log.name)})
	}
	return states
}

// lastRead reads a log and returns the zxid of the last transaction and the error at the end. The
// first transaction must be 1.
func lastRead(t *testing.T, log []byte) (last proto.Zxid, err error) {
	t.Helper()
	fsys := memDisk()
	f, err := fsys.Create("/log.1")
	if err == nil {
		_, err = f.Write(log)
	}
	require.NoError(t, err)
	err = eachRecord(fsys, "/log.1", 1<<20, func(rec *bufferedRecord) error {
		last++
		if rec.Header.Zxid != last {
			return fmt.Errorf("%v is not %v", rec.Header.Zxid, last)
		}
		return nil
	}, nil)
	return last, err
}

// withoutTrailers returns the log as ZooKeeper would have written it.
func withoutTrailers(t *testing.T, log []byte) []byte {
	t.Helper()
	log = bytes.Clone(log)
	clear(log[8:fileHeaderSize])
	clear(log[bytes.LastIndex(log, []byte(trailerMagic)):])
	return log
}

func TestZooKeeperMayLogTransactionsTwice(t *testing.T) {
	const e2 = 2 << 32
	open := func(zxids ...proto.Zxid) ([]proto.Zxid, error) {
		opt := options(t.TempDir())
		s, _, _, _ := restore(t, opt)
		require.NoError(t, s.Close())
		removeMark(t, opt)
		log := (&proto.FileHeader{Magic: proto.TxnLogMagic, Version: logVersion}).Append(nil)
		for _, z := range zxids {
			txn := setData(z, nil)
			log = proto.AppendInt64(log, int64(adler32.Checksum(txn)))
			log = append(proto.AppendStr(log, string(txn)), proto.TxnEOR)
		}
		name := fmt.Sprintf("log.%x", int64(zxids[0]))
		require.NoError(t, os.WriteFile(filepath.Join(opt.DataDir, versionDir, name), log, 0o600))
		opt.TrustEmpty = true
		s, _, _, _, err := tryRestore(t, opt) // it copies the log
		require.NoError(t, s.Close())
		if err != nil {
			return nil, err
		}
		_, _, got, _ := restore(t, opt)
		return got.zxids, nil
	}
	got, err := open(1, 1, 2, 3, 2, 3, e2+1, 3, e2+1, e2+2, e2+2)
	require.NoError(t, err)
	assert.Equal(t, []proto.Zxid{1, 2, 3, e2 + 1, e2 + 2}, got)
	_, err = open(1, 2, e2+1, 3)
	assert.ErrorContains(t, err, "0x3 does not follow")
	_, err = open(e2+1, e2+2, e2)
	assert.ErrorContains(t, err, "0x200000000 does not follow", "it precedes the log")
}

var (
	text     = bytes.Repeat([]byte("zebu "), 260)
	zeroData = make([]byte, 1300)
	sparse   = append(append(make([]byte, 700), 1), make([]byte, 700)...)
)

// TestEveryCorruptByteIsDetected changes each byte of a log in turn. All transactions were
// acknowledged. So a reader must either return all of them or report damage.
func TestEveryCorruptByteIsDetected(t *testing.T) {
	states := writeLog(t, [][]byte{text[:30]}, [][]byte{zeroData, text}, [][]byte{sparse}, [][]byte{text[:5], zeroData, zeroData[:7]})
	last := states[len(states)-1]
	end := bytes.LastIndexByte(last.after, proto.TxnEOR) + 1
	for name, log := range map[string][]byte{
		"zebu":                    last.after,
		"zebu, after a power cut": last.synced,
		"ZooKeeper":               withoutTrailers(t, last.after),
	} {
		last, err := lastRead(t, log)
		require.EqualValues(t, 7, last, name)
		require.NoError(t, err, name)
		for at := range end + 2*sectorSize {
			flips := []byte{1, 0x10, 0x80, 0xff}
			if level.Short() {
				flips = flips[at%len(flips):][:1]
			}
			for _, flip := range flips {
				log[at] ^= flip
				last, err := lastRead(t, log)
				log[at] ^= flip
				// Changes of the dbid and of the bytes after the records have no effect.
				harmless := (at >= 8 && at < fileHeaderSize) || at >= end
				var corrupt *CorruptError
				complete := err == nil && last == 7
				reported := errors.As(err, &corrupt) && corrupt.Offset <= int64(at)
				if (harmless && !complete) || (!harmless && !reported) {
					t.Fatalf("%s: with byte %d of %d as %#x the log ends with %v: %v, "+
						"want all of it if that is harmless, and else a report",
						name, at, end, log[at]^flip, last, err)
				}
			}
		}
	}
}

// TestRecoveryAfterEveryPowerLoss removes every combination of sectors of the last batch from a
// log. The batch begins at every possible offset in a sector. It was not acknowledged, but all
// transactions before it were.
func TestRecoveryAfterEveryPowerLoss(t *testing.T) {
	step := 1
	if level.Short() {
		step = 5
	}
	for name, last := range map[string][][]byte{
		"text":    {text},
		"zeros":   {zeroData},
		"small":   {text[:9], zeroData[:3], text[:200]},
		"several": {text[:300], zeroData, text[:5]},
		"one":     {nil},
	} {
		for shift := 0; shift < sectorSize; shift += step {
			states := writeLog(t, [][]byte{text[:50]}, [][]byte{text[:shift], zeroData[:600]}, last)
			after := states[2].synced
			for _, before := range [][]byte{states[1].synced, states[1].after} {
				var changed []int // offsets of the changed sectors
				for at := 0; at < len(after); at += sectorSize {
					if end := min(at+sectorSize, len(after)); !bytes.Equal(after[at:end], before[at:min(end, len(before))]) {
						changed = append(changed, at)
					}
				}
				for lost := range 1 << len(changed) {
					log := bytes.Clone(after)
					for i, at := range changed {
						if lost&(1<<i) != 0 {
							copy(log[at:at+sectorSize], before[at:])
						}
					}
					if z, err := lastRead(t, log); err != nil || z < 3 || (lost == 0 && int(z) != 3+len(last)) {
						t.Fatalf("%s, shifted by %d: without %b of %d sectors the log ends "+
							"with %v: %v; want at least 3, and all if nothing is lost",
							name, shift, lost, len(changed), z, err)
					}
				}
			}
		}
	}
}
