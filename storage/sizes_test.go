package storage

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
)

// logModel is a store and the history that it must contain. Index 0 stands for the empty state.
type logModel struct {
	*Store
	t       *testing.T
	g       *sizes.Source
	options Options

	zxids     []proto.Zxid
	txns      [][]byte
	snapshots []int       // indexes
	kept      *proto.Zxid // what Keep protects, or nil
	epoch     proto.Epoch
	cursor    *Cursor
	cursorAt  int
}

func newLogModel(t *testing.T, g *sizes.Source, opt Options) *logModel {
	m := &logModel{t: t, g: g, options: opt, epoch: 1, zxids: []proto.Zxid{0}, txns: [][]byte{nil}}
	m.Store, _, _, _ = restore(t, opt)
	m.snapshot()
	return m
}

// Each file has several entries in the index. The second one is then written again, under the same
// name but with other offsets.
func TestLargeLogsAreReadFromAnyTransaction(t *testing.T) {
	sizes.Run(t, level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		opt := options(t.TempDir())
		opt.NoSync = true
		m := newLogModel(t, g, opt)
		writeFile := func(ends ...int) {
			from := max(0, m.last()-2)
			for _, end := range ends {
				m.appendBatch(g.Near(end))
			}
			for ; from < m.last(); from++ {
				to := min(from+3, m.last())
				after, through := m.zxids[from], m.zxids[to]
				m.expect(from, to, func(f yield) error { return m.Logged(after, through, f) })
				if from > 0 {
					span := must.Get(m.SpanAround(after, through, 1<<30))(t)
					header := proto.HeaderOf(m.txns[from])
					require.Equal(t, Span{after, m.zxids[from+1], through, header}, span)
				}
			}
			m.log.Roll()
		}
		writeFile(1000, indexStep, indexStep+1000, 2*indexStep+1000, 0)
		firstFile := m.last()
		writeFile(2000, readChunk+2000, 2*readChunk, 0)
		m.cut(firstFile)
		writeFile(3000, 0, 0, 0, 0, indexStep, 0)
	})
}

func TestLogOfAnyShapeMatchesItsModel(t *testing.T) {
	sizes.Run(t, 12*level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		opt := options("/data")
		opt.FS, opt.NoSync = vfs.NewCrashing(g.IntN), g.IntN(4) == 0
		opt.PreallocBytes = []int64{0, padMargin, 20_000, zeroAhead + sectorSize}[g.Seed%4]
		opt.LogSizeLimit = []int64{0, 3000, 50_000}[g.Seed%3]
		m := newLogModel(t, g, opt)
		for range 40 {
			pos, allocated := m.position()
			sector := (pos/sectorSize + 1) * sectorSize
			m.appendBatch(g.Near(pos, sector, sector-trailerSize, pos+zeroAhead/8,
				allocated, allocated-padMargin, int(opt.LogSizeLimit)))
			switch g.IntN(16) {
			case 0, 1, 8:
				m.log.Roll()
			case 2:
				m.epoch++
			case 3, 4, 9, 10:
				m.snapshot()
			case 5, 6:
				m.cut(m.pick(max(m.snapshots[0], m.last()-12)))
				m.epoch += proto.Epoch(g.IntN(2))
			case 7:
				m.restart()
			case 11, 12:
				m.keep()
			}
			m.checkReaders()
		}
		m.restart()
	})
}

func (m *logModel) last() int { return len(m.zxids) - 1 }

// pick returns an index between from and the end of the history.
func (m *logModel) pick(from int) int { return from + m.g.IntN(len(m.zxids)-from) }

// position returns the offset of the next batch in its file, and the allocated size of that file.
func (m *logModel) position() (pos, allocated int) {
	if m.log.f == nil {
		return fileHeaderSize, fileHeaderSize + int(m.opt.PreallocBytes)
	}
	return int(m.log.pos), int(m.log.allocated)
}

// appendBatch appends a batch that ends at an offset, or as soon after it as possible.
func (m *logModel) appendBatch(end int) {
	pos, _ := m.position()
	var b Batch
	for left := 1 + m.g.IntN(3); left > 0; left-- {
		z := max(m.zxids[m.last()]+1, proto.MakeZxid(m.epoch, 1))
		size := (end-pos-b.Bytes())/left - frameSize - minTxnSize - eorSize
		body := m.g.Bytes(max(0, size))
		if m.g.IntN(4) == 0 {
			clear(body) // it looks like preallocated space
		}
		header := proto.TxnHeader{Zxid: z, Time: proto.Millis(m.g.Int64())}
		txn := append(header.Append(nil), body...)
		b.Add(z, txn)
		m.zxids, m.txns = append(m.zxids, z), append(m.txns, txn)
	}
	require.NoError(m.t, m.log.Append(&b))
	if limit := int(m.opt.LogSizeLimit); limit > 0 {
		require.Equal(m.t, pos+b.Bytes() > limit, m.log.f == nil, "the log has rolled")
	}
}

// snapshot writes a snapshot that may lag behind the log, and purges.
func (m *logModel) snapshot() {
	at := 0
	if len(m.snapshots) > 0 {
		at = m.pick(slices.Max(m.snapshots) + 1)
	}
	must.Get(m.WriteSnapshot(image(m.zxids[at])))(m.t)
	m.snapshots = append(m.snapshots, at)
	m.purge()
}

// keep protects the logs after any transaction, even a purged one, or ends the protection.
func (m *logModel) keep() {
	z, needed := m.zxids[m.pick(max(0, m.snapshots[0]-1))], m.g.IntN(4) > 0
	m.RetainLogsAfter(z, needed)
	m.kept = nil
	if needed {
		m.kept = &z
	}
}

// purge checks that exactly the files remain that the last snapshots or RetainLogsAfter need.
func (m *logModel) purge() {
	logs := must.Get(list(m.opt.FS, m.logDir, logPrefix))(m.t)
	require.NoError(m.t, m.Purge(MinRetain, Period{}))
	if len(m.snapshots) >= MinRetain {
		isKept := func(i int) bool { return m.kept != nil && m.zxids[i] > *m.kept }
		for len(m.snapshots) > MinRetain && !isKept(m.snapshots[1]) {
			m.snapshots = m.snapshots[1:]
		}
		needed := m.zxids[m.snapshots[0]]
		if isKept(m.snapshots[0]) {
			needed = *m.kept
		}
		for len(logs) > 1 && logs[1].zxid <= needed {
			logs = logs[1:]
		}
	}
	require.Equal(m.t, logs, must.Get(list(m.opt.FS, m.logDir, logPrefix))(m.t))
	require.Len(m.t, must.Get(list(m.opt.FS, m.snapDir, snapshotPrefix))(m.t), len(m.snapshots))
}

func (m *logModel) cut(at int) {
	truncate := []func(proto.Zxid) error{m.Truncate, m.TruncateTail}[m.g.IntN(2)]
	require.NoError(m.t, truncate(m.zxids[at]))
	m.zxids, m.txns, m.cursor = m.zxids[:at+1], m.txns[:at+1], nil
	m.snapshots = slices.DeleteFunc(m.snapshots, func(i int) bool { return i > at })
}

// restart restores the store after a shutdown or a crash.
func (m *logModel) restart() {
	switch disk := m.options.FS.(*vfs.Crashing); {
	case m.g.IntN(3) == 0:
		require.NoError(m.t, m.Close())
	case m.opt.NoSync:
		disk.Kill()
	default:
		disk.Crash()
	}
	s, _, replayed, res := restore(m.t, m.options)
	m.Store, m.cursor, m.kept = s, nil, nil
	require.Equal(m.t, m.zxids[m.last()], res.LastZxid)
	want := m.txns[slices.Max(m.snapshots)+1:]
	require.True(m.t, slices.EqualFunc(want, replayed.txns, bytes.Equal), "%v", replayed.zxids)
}

type yield = func(proto.Zxid, []byte) error

// expect checks that a reader yields exactly the transactions with the indexes (from, to].
func (m *logModel) expect(from, to int, read func(yield) error) {
	m.t.Helper()
	require.NoError(m.t, read(func(_ proto.Zxid, txn []byte) error {
		from++
		if from > to || !bytes.Equal(txn, m.txns[from]) {
			return fmt.Errorf("wrong transaction after %v", m.zxids[from-1])
		}
		return nil
	}))
	require.Equal(m.t, m.zxids[to], m.zxids[from], "the last transaction read")
}

func (m *logModel) checkReaders() {
	t, oldest := m.t, m.snapshots[0]
	if m.cursor == nil || m.cursorAt < oldest {
		m.cursor, m.cursorAt = m.CursorAfter(m.zxids[oldest]), oldest
	}
	to := m.pick(m.cursorAt)
	m.expect(m.cursorAt, to, func(f yield) error {
		return m.cursor.Read(m.zxids[to], func(txn []byte) error { return f(0, txn) })
	})
	m.cursorAt = to
	if oldest+2 > m.last() {
		return
	}
	to = m.pick(oldest + 2)
	from := max(oldest+1, to-1-m.g.IntN(20))
	after, through := m.zxids[from], m.zxids[to]
	switch m.g.IntN(4) {
	case 0:
		m.expect(from, to, func(f yield) error { return m.Logged(after, through, f) })
	case 1:
		m.expect(from, to, func(f yield) error { return m.LoggedWithoutGap(after, through, f) })
	case 2:
		m.expect(from, to, func(f yield) error {
			complete, err := m.Scan(after, through, func(h *proto.TxnHeader, body []byte) error {
				return f(h.Zxid, append(h.Append(nil), body...))
			})
			require.True(t, complete, "scan of (%v, %v]: %v", after, through, err)
			return err
		})
	default:
		size := int64(len(slices.Concat(m.txns[from+1 : to+1]...)))
		want := Span{after, m.zxids[from+1], through, proto.HeaderOf(m.txns[from])}
		require.Equal(t, want, must.Get(m.SpanAround(after, through, size))(t))
		require.Zero(t, must.Get(m.SpanAround(after, through, size-1))(t))
	}
}

// Each chunk ends near the end of a node or of the whole snapshot.
func TestSnapshotOfAnySizeIsRestored(t *testing.T) {
	sizes.Run(t, 24*level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		want, stream := image(1), new(bytes.Buffer)
		require.NoError(t, EncodeSnapshot(stream, want))
		chunk := []int{xerialBlock, yieldChunk, 256 << 10, writeChunk}[g.Seed%4]
		first := g.Near(chunk, chunk-stream.Len(), chunk-g.IntN(stream.Len()))
		want.nodes[1].data = append(want.nodes[1].data, g.Bytes(first)...)
		want.nodes[2].data = append(want.nodes[2].data, g.Bytes(g.IntN(2)*chunk)...)

		opt := options("/data")
		opt.FS = vfs.NewCrashing(g.IntN)
		opt.Compression = []string{CompressNone, CompressGzip, CompressSnappy}[g.Seed%3]
		s, _, _, _ := restore(t, opt)
		must.Get(s.WriteSnapshot(want))(t)
		require.NoError(t, s.Close())
		_, got, _, _ := restore(t, opt)
		sameImage(t, got, want)

		stream.Reset()
		require.NoError(t, EncodeSnapshot(stream, want))
		stream.WriteString("next")
		r, got := bufio.NewReaderSize(iotest.HalfReader(stream), g.Near(64, chunk)), new(memImage)
		require.NoError(t, DecodeSnapshot(r, got))
		sameImage(t, got, want)
		require.Equal(t, "next", string(must.Get(io.ReadAll(r))(t)))
	})
}

// Without the last trailer, only the next record shows that a bad one is not a torn write. The
// search for it reads the file in chunks.
func TestCorruptRecordOfAnySizeIsNotATornWrite(t *testing.T) {
	const chunk = 256 << 10
	sizes.Run(t, 40*level.Rounds(10), func(t *testing.T, g *sizes.Source) {
		size := g.Near(2*sectorSize, chunk, chunk-fileHeaderSize, chunk-minTxnSize)
		b := batchOf(1, 1, size-batchOf(1, 1, 0).Bytes())
		b.Add(2, txn(2, 10))
		records, disk := b.seal(), vfs.NewCrashing(g.IntN)
		records[[]int{8, size / 2, size - 1}[g.IntN(3)]] ^= 4
		f := must.Get(disk.Create("/log.1"))(t)
		require.NoError(t, writeLogHeader(f, g.Seed%2 == 0))
		must.Get(f.WriteAt(records, fileHeaderSize))(t)
		_, err := VerifyLog(disk, "/log.1", "", 256<<20)
		require.ErrorAs(t, err, new(*CorruptError))
	})
}
