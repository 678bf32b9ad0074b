package backup

import (
	"bytes"
	"testing"
	"time"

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
		hdr := proto.TxnHeader{
			ClientID: proto.SessionID(z),
			Zxid:     z,
			Time:     seconds * 1000,
			Type:     proto.OpCreateSession,
		}
		var stream bytes.Buffer
		w := NewWriter(&stream)
		require.NoError(t, w.Txn(proto.AppendInt32(hdr.Append(nil), 1000)))
		require.NoError(t, w.Position(positionAt(z)))
		require.NoError(t, appendLog(d.newest(), stream.Bytes()))
	}
	return d
}

func TestTimeAfterClockStep(t *testing.T) {
	for _, c := range []struct {
		name  string
		times []proto.Millis
		want  proto.Zxid
		warns bool
	}{
		{"only a snapshot's time is wrong", []proto.Millis{500, 510, 520}, 2, false},
		{"ahead before the target", []proto.Millis{490, 900, 500, 510}, 4, true},
		{"ahead at the target", []proto.Millis{490, 900, 510}, 2, true},
		{"ahead until long after the target", []proto.Millis{490, 555, 800, 750}, 2, true},
		{"ahead until the end", []proto.Millis{490, 1 << 33}, 2, true},
		{"behind since long before the target", []proto.Millis{200, 150, 500, 510}, 4, true},
		{"ahead after the target", []proto.Millis{500, 510, 900, 520}, 2, true},
		{"the clocks of two leaders differ a little", []proto.Millis{490, 489, 500, 510}, 4, false},
		{"behind at the target", []proto.Millis{500, 100, 510}, 3, true},
		{"behind after the target", []proto.Millis{500, 510, 100, 520}, 2, true},
		{"behind until the end", []proto.Millis{500, 510, 100, 110}, 2, true},
	} {
		target := Target{Time: new(time.Unix(505, 0))}
		s, err := backupsWithTimes(t, c.times).Load(t.Context(), target, noProgress)
		require.NoError(t, err)
		if s.Zxid() != c.want || (s.ClockWarning != "") != c.warns {
			t.Errorf("%s: got %v and %q, want %v and a warning: %t",
				c.name, s.Zxid(), s.ClockWarning, c.want, c.warns)
		}
		require.NoError(t, s.Close())
	}
}
