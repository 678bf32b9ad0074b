package backup

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// backupsWithTimes returns two backups without a gap. The transactions from zxid 2 on have the
// given times in seconds.
func backupsWithTimes(t *testing.T, times []proto.Millis) *Dir {
	d := &Dir{Path: t.TempDir()}
	for i, seconds := range times {
		z := proto.Zxid(i + 2)
		if i == 0 || i == 2 {
			addBackup(t, d, z-1)
		}
		appendTxnAt(t, d, z, seconds*1000)
	}
	return d
}

func appendTxnAt(t *testing.T, d *Dir, z proto.Zxid, at proto.Millis) {
	hdr := proto.TxnHeader{
		ClientID: proto.SessionID(z),
		Zxid:     z,
		Time:     at,
		Type:     proto.OpCreateSession,
	}
	var stream bytes.Buffer
	w := NewWriter(&stream)
	require.NoError(t, w.Txn(proto.AppendInt32(hdr.Append(nil), 1000)))
	require.NoError(t, w.Position(positionAt(z)))
	require.NoError(t, appendLog(d.newest(), stream.Bytes()))
}

func loadAt505(t *testing.T, times []proto.Millis) (*State, error) {
	target := Target{Time: new(time.Unix(505, 0))}
	return backupsWithTimes(t, times).Load(t.Context(), target, noProgress)
}

func TestTimeAfterClockStep(t *testing.T) {
	for _, c := range []struct {
		name  string
		times []proto.Millis
		want  proto.Zxid
		warns bool
	}{
		{"only a snapshot's time is wrong", []proto.Millis{500, 510, 520}, 2, false},
		{"ahead at the target", []proto.Millis{490, 900, 510}, 2, true},
		{"ahead until long after the target", []proto.Millis{490, 555, 800, 750}, 2, true},
		{"ahead until the end", []proto.Millis{490, 1 << 33}, 2, true},
		{"behind since long before the target", []proto.Millis{200, 150, 500, 510}, 4, true},
		{"ahead after the target", []proto.Millis{500, 510, 900, 520}, 2, true},
		{"the clocks of two leaders differ a little", []proto.Millis{490, 489, 500, 510}, 4, false},
		{"behind at the target", []proto.Millis{500, 100, 510}, 3, true},
	} {
		s, err := loadAt505(t, c.times)
		require.NoError(t, err, c.name)
		if s.Zxid() != c.want || (s.ClockWarning != "") != c.warns {
			t.Errorf("%s: got %v and %q, want %v and a warning: %t",
				c.name, s.Zxid(), s.ClockWarning, c.want, c.warns)
		}
		require.NoError(t, s.Close())
	}
}

func TestTimeThatSeveralStatesMatch(t *testing.T) {
	for _, c := range []struct {
		name  string
		times []proto.Millis
		want  string
	}{
		{"ahead before the target", []proto.Millis{490, 900, 500, 510}, `0x2 .*0x4 `},
		{"behind after the target", []proto.Millis{500, 510, 100, 520}, `0x2 .*0x4 `},
		{"behind until the end", []proto.Millis{500, 510, 100, 110}, `0x2 .*0x5 `},
		{"a small step", []proto.Millis{500, 506, 505, 510}, `0x2 .*0x4 `},
		{"many steps", slices.Repeat([]proto.Millis{500, 510}, 12), `0x2 .*0x14 .* 2 more`},
	} {
		_, err := loadAt505(t, c.times)
		if assert.ErrorContains(t, err, "--zxid", c.name) {
			assert.Regexp(t, "(?s)"+c.want, err.Error(), c.name)
		}
	}
}

// A snapshot has the time of the member that was backed up, and a transaction that of the leader.
func TestTimeAtASnapshotOfAnotherClock(t *testing.T) {
	for _, c := range []struct {
		name                    string
		before, snapshot, after proto.Millis // the times of zxids 2, 3 and 4
		want                    proto.Zxid   // 0 if several states match
	}{
		{"the member is ahead, or lags", 504_000, 505_200, 504_900, 4},
		{"the member is behind", 505_100, 504_800, 505_200, 1},
		{"the clocks agree", 504_000, 505_200, 505_300, 2},
		{"both are after the target", 505_100, 505_200, 504_900, 0},
		{"a jump after the snapshot", 504_000, 900_000, 504_900, 0},
		{"a jump before the snapshot", 505_100, 100_000, 505_200, 0},
	} {
		d := &Dir{Path: t.TempDir()}
		addBackup(t, d, 1)
		appendTxnAt(t, d, 2, c.before)
		addBackup(t, d, 3).First.Time = time.UnixMilli(int64(c.snapshot))
		appendTxnAt(t, d, 4, c.after)
		appendTxnAt(t, d, 5, 510_000)
		z, warning, err := d.zxidAt(t.Context(), time.Unix(505, 0), noProgress)
		assert.Equal(t, c.want == 0, err != nil, "%s: %v", c.name, err)
		assert.Equal(t, c.want, z, c.name)
		assert.Empty(t, warning, c.name)
	}
}

func TestSnapshotIsOverruledOnlyByTheNextState(t *testing.T) {
	line := Timeline{Target: time.UnixMilli(505_000)}
	line.Add(1, time.UnixMilli(504_000))
	line.addSnapshot(2, time.UnixMilli(505_200))
	line.Add(3, time.UnixMilli(504_900))
	line.Add(4, time.UnixMilli(504_950))
	line.Add(5, time.UnixMilli(505_100))
	z, _, err := line.Find()
	require.NoError(t, err)
	assert.EqualValues(t, 4, z)
}
