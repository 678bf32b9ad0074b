package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

// positionAt returns a position. In these tests, the time of a transaction is its zxid in seconds.
func positionAt(z proto.Zxid) *Position {
	return &Position{HistoryPoint: HistoryPoint{Zxid: z}, Time: time.Unix(int64(z), 0)}
}

func snapshotStream(t *testing.T, z proto.Zxid) []byte {
	var b bytes.Buffer
	w := NewWriter(&b)
	require.NoError(t, storage.EncodeSnapshot(w.Znodes(t.Context()), replica.New(replica.Options{}).Image()))
	require.NoError(t, w.Position(positionAt(z)))
	return b.Bytes()
}

func txnOf(z proto.Zxid, op proto.OpCode, body []byte) []byte {
	millis := proto.Millis(z * 1000)
	hdr := proto.TxnHeader{ClientID: proto.SessionID(z), Zxid: z, Time: millis, Type: op}
	return append(hdr.Append(nil), body...)
}

func sessionTxn(z proto.Zxid) []byte {
	return txnOf(z, proto.OpCreateSession, proto.AppendInt32(nil, 1000))
}

func logStream(t *testing.T, end proto.Zxid, txns ...proto.Zxid) []byte {
	var b bytes.Buffer
	w := NewWriter(&b)
	for _, z := range txns {
		require.NoError(t, w.Txn(sessionTxn(z)))
	}
	require.NoError(t, w.Position(positionAt(end)))
	return b.Bytes()
}

func appendLog(b *Backup, stream []byte) error {
	return b.receiveLog(newFrameReader(bytes.NewReader(stream)), func() bool { return false })
}

func addBackup(t *testing.T, d *Dir, first proto.Zxid, txns ...proto.Zxid) *Backup {
	require.NoError(t, d.receive(newFrameReader(bytes.NewReader(snapshotStream(t, first))), noProgress))
	if len(txns) > 0 {
		require.NoError(t, appendLog(d.newest(), logStream(t, slices.Max(txns), txns...)))
	}
	return d.newest()
}

// openAndCheck reads the newest backup from the disk and checks it.
func openAndCheck(t *testing.T, path string) (*Backup, error) {
	d, err := Open(path)
	if err != nil {
		return nil, err
	}
	return d.newest(), d.newest().check(t.Context(), noProgress)
}

func TestEveryCorruptByteIsDetected(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	b := addBackup(t, d, 1, 2, 3)
	for _, name := range []string{manifestName, znodesName, logName} {
		good, err := os.ReadFile(b.file(name))
		require.NoError(t, err)
		for i := range len(good) {
			if name == manifestName && good[i] == '\n' {
				continue
			}
			flipped := slices.Clone(good)
			flipped[i] ^= 1
			for _, bad := range [][]byte{flipped, good[:i]} {
				require.NoError(t, os.Remove(b.file(name)))
				require.NoError(t, os.WriteFile(b.file(name), bad, fileMode))
				if _, err := openAndCheck(t, d.Path); err == nil {
					t.Fatalf("%s of %d bytes: damage at offset %d was not found", name, len(bad), i)
				}
			}
		}
		require.NoError(t, os.WriteFile(b.file(name), good, fileMode))
	}
	_, err := openAndCheck(t, d.Path)
	require.NoError(t, err)
}

func TestInterruptedSnapshotLeavesNothing(t *testing.T) {
	d, stream := &Dir{Path: t.TempDir()}, snapshotStream(t, 1)
	for _, n := range []int{0, len(stream) / 2, len(stream) - 1} {
		err := d.receive(newFrameReader(bytes.NewReader(stream[:n])), noProgress)
		left, _ := os.ReadDir(d.Path)
		assert.ErrorIs(t, err, io.ErrUnexpectedEOF, "after %d bytes", n)
		assert.Empty(t, left, "after %d bytes", n)
	}
}

func TestLogKeepsOnlyConfirmedTransactions(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	b := addBackup(t, d, 1, 2)
	var many []proto.Zxid // more than the buffer holds
	for z := proto.Zxid(3); z <= 5000; z++ {
		many = append(many, z)
	}
	long := logStream(t, 5000, many...)
	var otherKind bytes.Buffer
	w := NewWriter(&otherKind)
	require.NoError(t, errors.Join(w.frame(kindEtcd, sessionTxn(3)), w.Position(positionAt(3))))
	for name, stream := range map[string][]byte{
		"other kind":  otherKind.Bytes(),
		"no position": long[:len(long)-1],
		"gap":         logStream(t, 5, 3, 5),
		"repetition":  logStream(t, 3, 2, 3),
		"missing end": logStream(t, 4, 3),
	} {
		assert.Error(t, appendLog(b, stream), "%s: accepted", name)
		got, err := openAndCheck(t, d.Path)
		require.NoError(t, err, name)
		require.EqualValues(t, 2, got.Last.Zxid, name)
	}
	require.NoError(t, appendLog(b, logStream(t, 3, 3)))
	got, err := openAndCheck(t, d.Path)
	require.NoError(t, err)
	require.EqualValues(t, 3, got.Last.Zxid)
}

func TestTargets(t *testing.T) {
	const nextEpoch = 1<<32 + 1
	d := &Dir{Path: t.TempDir()}
	addBackup(t, d, 2, 3, 4)
	addBackup(t, d, 10, 11, 12, nextEpoch)
	addBackup(t, d, 11)
	zxid := func(z proto.Zxid) Target { return Target{Zxid: &z} }
	at := func(ms int64) Target { return Target{Time: new(time.UnixMilli(ms))} }
	for i, tt := range []struct {
		target Target
		want   proto.Zxid // 0 for an error
	}{
		{Target{}, nextEpoch}, {zxid(1), 0}, {zxid(2), 2}, {zxid(3), 3}, {zxid(7), 0}, {zxid(13), 0},
		{at(1999), 0}, {at(2999), 2}, {at(3000), 3}, {at(9000), 4}, {at(12_500), 12},
	} {
		var got proto.Zxid
		s, err := d.Load(t.Context(), tt.target, noProgress)
		if err == nil {
			got = s.Zxid()
			require.NoError(t, s.Close())
		}
		if got != tt.want {
			t.Errorf("case %d: zxid %v, %v; want %v", i, got, err, tt.want)
		}
	}
}
