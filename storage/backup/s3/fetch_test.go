package s3

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/test/harness/must"
)

// restored is a backup that was fetched and checked.
type restored struct {
	*backup.Backup
	words, warnings string
}

// restore fetches a backup. A download that succeeds must be intact.
func (s *site) restore(target backup.Target, options ...func(*Series)) (r restored, err error) {
	ctx, dir := s.t.Context(), must.Get(os.MkdirTemp(s.dir, ".fetched"))(s.t)
	series, err := s.store.Series(ctx, target, func(err error) { r.warnings += err.Error() + "\n" })
	if err != nil {
		return r, err
	}
	for _, set := range options {
		set(series)
	}
	if _, err := series.Fetch(ctx, target, dir, func(string, int64, int64) {}); err != nil {
		return r, err
	}
	r.Backup = must.Get(backup.Open(dir))(s.t).Backups[0]
	require.NoError(s.t, r.CheckSnapshot(ctx))
	require.NoError(s.t, r.ReadLog(ctx, func(rec *storage.Record) error {
		r.words += string(rec.Body)
		return nil
	}))
	return r, nil
}

// edit changes the manifest of the newest backup.
func (s *site) edit(change func(*backup.Backup)) {
	b := s.newest()
	change(b)
	require.NoError(s.t, b.SaveManifest())
}

// play writes a transaction for each letter. "+" takes a snapshot that continues the log, "|" one
// that does not, and "." uploads.
func (s *site) play(script string) {
	for _, c := range script {
		switch c {
		case '+', '|':
			s.snapshot()
			s.edit(func(b *backup.Backup) { b.Continues = c == '+' })
		case '.':
			require.NoError(s.t, s.uploader().Flush(s.t.Context()))
		default:
			s.write(string(c))
		}
	}
}

// refuse lets only those downloads fail whose keys contain part.
func (s *site) refuse(part string) {
	clear(s.refused)
	for _, key := range s.keys() {
		if strings.Contains(key, part) {
			s.refused[key] = errInjected
		}
	}
}

func strict(s *Series) { s.Strict = true }

func TestOneBadObjectNeverRestoresAnOlderState(t *testing.T) {
	s := newSite(t)
	s.play("a.")
	early := s.newest().Last
	s.play("b.+c.")
	middle := s.newest().Last
	s.play("d.+e.")
	s.lose(s.newest().Name() + "/complete")
	const dataOfSecond = `000002-.*/(znodes|complete|log\.0+(0|42)-0+(42|84))`
	targets := []struct {
		backup.Target
		zxid  proto.Zxid
		needs string // the objects without which the restore may fail
	}{
		{backup.Target{}, 5, dataOfSecond + `|000003-.*/log`},
		{backup.Target{Zxid: &early.Zxid}, 1, `000001-.*/(znodes|complete|log\.0+-)`},
		{backup.Target{Time: &middle.Time}, 3, dataOfSecond},
	}
	good := maps.Clone(s.objects)
	for _, key := range s.keys() {
		for fault, inject := range map[string]func(){
			"lost":    func() { delete(s.objects, key) },
			"corrupt": func() { s.objects[key] = good[key][1:] },
			"failing": func() { s.refuse(key) },
		} {
			s.objects, s.refused = maps.Clone(good), map[string]error{}
			inject()
			for i, tt := range targets {
				r, err := s.restore(tt.Target)
				what := fmt.Sprintf("%s is %s, target %d", key, fault, i)
				if err != nil {
					assert.Regexp(t, tt.needs, key, "%s: %v", what, err)
					continue
				}
				assert.Equal(t, "abcde"[r.First.Zxid:r.Last.Zxid], r.words, what)
				assert.LessOrEqual(t, r.First.Zxid, tt.zxid, what)
				assert.GreaterOrEqual(t, r.Last.Zxid, tt.zxid, what)
			}
		}
	}
}

func TestVerificationNeedsEveryObject(t *testing.T) {
	s := newSite(t)
	s.play("a.b.")
	assert.Empty(t, must.Get(s.restore(backup.Target{}, strict))(t).warnings)
	for _, key := range s.keys() {
		s.refuse(key)
		_, err := s.restore(backup.Target{}, strict)
		assert.Error(t, err, key)
	}
}

// Only logs are uploaded after the first snapshot, as when the snapshots are large.
func TestLogsAreJoinedOnlyWithoutAGap(t *testing.T) {
	for _, tt := range []struct{ script, rejects, want string }{
		{"+b+c", "", "abc"},
		{"++b", "", "ab"},
		{"|b", "", "a"},
		{"+b|c+d", "", "ab"},
		{"|+b", "", "a"}, // a state may be replaced without a change of the zxid
		{"b+c", "|000001-", "a"},
		{"+b+c", "|000002-", "a"},
		{"++b", "|000002-", "a"},
	} {
		s := newSite(t)
		s.play("a." + tt.script)
		s.rejects = regexp.MustCompile("/complete" + tt.rejects)
		u := s.uploader()
		u.Uploaded = func(_ *backup.Backup, url string) { t.Errorf("%s is reported as done", url) }
		require.ErrorIs(t, u.Flush(t.Context()), errInjected, tt.script)
		var listed *backup.Backup
		r := must.Get(s.restore(backup.Target{}, func(s *Series) { listed = s.Dir.Backups[0] }))(t)
		assert.Equal(t, tt.want, r.words, "%+v", tt)
		assert.Equal(t, r.Last, listed.Last, "%+v", tt)
		assert.Contains(t, r.warnings, "incomplete", "%+v", tt)
		assert.WithinDuration(t, r.Last.Time, u.Newest(), 0, "the metric of %+v", tt)
	}
}

func TestUnreadableManifestHidesNoGap(t *testing.T) {
	s := newSite(t)
	s.play("a.b+c")
	s.rejects = regexp.MustCompile("/complete|000001-")
	require.ErrorIs(t, s.uploader().Flush(t.Context()), errInjected)
	s.refuse(s.keys()[2]) // the empty piece after the first transaction
	r := must.Get(s.restore(backup.Target{}))(t)
	assert.Equal(t, "a", r.words)
	assert.Contains(t, r.warnings, "does not continue")
}

func TestOverlappingLogsLeadToTheLaterEnd(t *testing.T) {
	s := newSite(t)
	s.play("a")
	behind := s.newest().Last
	s.play("bc+")
	s.edit(func(b *backup.Backup) { b.First.Zxid, b.Last.Zxid = behind.Zxid, behind.Zxid })
	s.play("b.")
	s.lose(s.newest().Name() + "/complete")
	for _, target := range []backup.Target{{}, {Zxid: new(proto.Zxid(3))}} {
		assert.Equal(t, "abc", must.Get(s.restore(target))(t).words)
	}
	s.play("cd.")
	s.refuse(fmt.Sprintf("%s/log.%012d-", s.newest().Name(), s.newest().Log.Size)) // its end
	assert.EqualValues(t, 4, must.Get(s.restore(backup.Target{}))(t).Last.Zxid)
}

func TestRestoreWarnsIfTheEnsembleMayHaveLostItsData(t *testing.T) {
	for name, tt := range map[string]struct {
		znodes           string
		zxid             proto.Zxid // the backup before ends at 1
		revision         int64
		continues, warns bool
	}{
		"nothing unusual":    {znodes: "tree", zxid: 1},
		"deleted on purpose": {znodes: "t", zxid: 1, continues: true},
		"much less data":     {znodes: "t", zxid: 1, warns: true},
		"a gap in the log":   {znodes: "tree", zxid: 9, warns: true},
		"a lower revision":   {znodes: "tree", zxid: 1, revision: -1, warns: true},
		"a lower zxid":       {znodes: "tree", continues: true, warns: true},
	} {
		s := newSite(t)
		s.play("a")
		s.snapshotOf([]byte(tt.znodes), nil)
		s.edit(func(b *backup.Backup) {
			b.First.Zxid, b.First.Revision, b.Continues = tt.zxid, tt.revision, tt.continues
			b.First.Time = b.First.Time.Add(time.Millisecond)
			b.Last = b.First
		})
		s.play(".")
		r, _ := s.restore(backup.Target{})
		assert.Equal(t, tt.warns, r.warnings != "", "%s: %s", name, r.warnings)
	}
}

// Two copies of a directory have each added a backup at the same moment.
func TestBackupsWithOneNumberAreRefused(t *testing.T) {
	s := newSite(t)
	s.play("a.")
	clone := s.clone()
	clone.play("A+y")
	u := clone.uploader()
	local := must.Get(u.scan(t.Context()))(t)
	s.play("b+c.")
	require.NoError(t, u.sendSnapshot(t.Context(), local[1]))
	_, err := s.restore(backup.Target{})
	require.ErrorIs(t, err, backup.ErrTwoHistories)
	for _, part := range append(s.keys(), s.newest().Name(), clone.newest().Name()) {
		s.refuse(part)
		_, err = s.restore(backup.Target{})
		assert.Error(t, err, "%s is unreadable", part)
	}
}

func TestNoStateIsRestoredInsteadOfAnother(t *testing.T) {
	s := newSite(t)
	_, err := s.restore(backup.Target{})
	assert.Error(t, err, "an empty store")
	s.play("a.")
	first := s.newest()
	s.play("|b.")
	_, err = s.restore(backup.Target{Time: new(first.First.Time.Add(-time.Millisecond))})
	assert.Error(t, err, "before the first backup")
	_, err = s.restore(backup.Target{Zxid: new(proto.Zxid(3))})
	assert.Error(t, err, "after the last one")

	for n := 1; ; n++ {
		s.requests, s.failAt = 0, n
		r, err := s.restore(backup.Target{})
		if err == nil {
			assert.Equal(t, "b", r.words, "request %d has failed", n)
		}
		if s.requests < n {
			break
		}
	}
	s.failAt = 0
	series := must.Get(s.store.Series(t.Context(), backup.Target{}, func(error) {}))(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	interrupt := func(string, int64, int64) { cancel() }
	_, err = series.Fetch(ctx, backup.Target{}, t.TempDir(), interrupt)
	assert.ErrorIs(t, err, context.Canceled)
	_, err = series.Fetch(t.Context(), backup.Target{}, first.Path, func(string, int64, int64) {})
	assert.ErrorIs(t, err, os.ErrExist, "the directory of another backup")
}

func TestUnreadableBackupIsNotReplacedByAnOlderOne(t *testing.T) {
	s := newSite(t)
	s.play("a.")
	first := s.newest()
	s.play("+b.")
	second := s.newest()
	s.play("+c.")
	s.refuse(second.Name())
	_, err := s.restore(backup.Target{Time: new(s.newest().First.Time.Add(-time.Millisecond))})
	assert.ErrorIs(t, err, errInjected, "just before the next snapshot")
	s.lose(s.newest().Name() + "/complete")
	for _, at := range []*time.Time{nil, &second.First.Time, &second.Last.Time} {
		_, err := s.restore(backup.Target{Time: at})
		assert.ErrorIs(t, err, errInjected, "at %v", at)
	}
	assert.Equal(t, "a", must.Get(s.restore(backup.Target{Time: &first.Last.Time}))(t).words)
}

func TestLogsOfTwoHistoriesAreNotJoined(t *testing.T) {
	s := newSite(t)
	s.play("a")
	s.edit(func(b *backup.Backup) { b.Last.Txn = "one" })
	s.play("+b")
	s.edit(func(b *backup.Backup) { b.First.Txn = "another" })
	s.play(".")
	through := func(s *Series) { s.Through = new(proto.Zxid(2)) }
	r := must.Get(s.restore(backup.Target{Zxid: new(proto.Zxid(0))}, through))(t)
	assert.Equal(t, "a", r.words)
}

func TestOnlyTheRightObjectIsDecoded(t *testing.T) {
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // most users have such a key
	require.NoError(t, err)
	p, m := piece{"p/SERIES/1", "log", 0, 4, 7}, new(backup.Manifest)
	for _, s := range []*Store{
		{},
		{recipients: []age.Recipient{key.Recipient()}, identities: []age.Identity{key}},
	} {
		encode := func(h header, data string) []byte {
			return must.Get(s.encode(h, strings.NewReader(data), int64(len(data))))(t)
		}
		good := encode(header{format, p.name(), m}, "data")
		_, data, err := s.decode(p, good)
		require.NoError(t, err)
		require.Equal(t, "data", string(data))
		assert.Equal(t, s.recipients == nil, bytes.Contains(good, data), "plain text")
		flipped := slices.Clone(good)
		flipped[len(good)-sha256.Size-1] ^= 1
		for name, object := range map[string][]byte{
			"empty":          nil,
			"truncated":      good[:len(good)-1],
			"a flipped bit":  flipped,
			"a later format": encode(header{format + 1, p.name(), m}, "data"),
			"another series": encode(header{format, "X" + p.name(), m}, "data"),
			"too short":      encode(header{format, p.name(), m}, "dat"),
			"no manifest":    encode(header{format, p.name(), nil}, "data"),
		} {
			_, _, err := s.decode(p, object)
			assert.Error(t, err, name)
		}
	}
}

// Each further download would wait for the store again.
func TestFetchLogGivesUpOnlyIfTheStoreStaysUnavailable(t *testing.T) {
	s := newSite(t)
	s.play("a.b.")
	series := must.Get(s.store.Series(t.Context(), backup.Target{}, func(error) {}))(t)
	fetch := func(failing string) *backup.Backup {
		s.refuse(failing)
		b, err := series.FetchLog(t.Context(), series.Dir.Backups[0], true, t.TempDir())
		assert.Error(t, err)
		return b
	}
	assert.EqualValues(t, 2, fetch("/znodes").Last.Zxid)
	assert.Nil(t, fetch("/log"))
	s.lose("/znodes")
	assert.EqualValues(t, 2, fetch("nothing").Last.Zxid)
	assert.NotNil(t, fetch("/log"))
}

func TestOmittedTransactionsAreReported(t *testing.T) {
	addIncomplete := func(s *site) {
		s.play("|c.")
		s.lose(s.newest().Name() + "/complete")
	}
	later := time.Now().Add(time.Hour)
	for want, harm := range map[string]func(*site){
		"^<nil>$":    func(s *site) { addIncomplete(s); s.play("|d.") },
		"injected":   func(s *site) { s.refuse("42-") },
		"incomplete": addIncomplete,
		"different histories": func(s *site) {
			s.play("+")
			s.edit(func(b *backup.Backup) { b.First.Zxid, b.First.Time = 1, later })
			s.play(".")
		},
	} {
		s := newSite(t)
		s.play("a.b.")
		harm(s)
		var series *Series
		_, err := s.restore(backup.Target{Zxid: new(proto.Zxid)}, func(s *Series) { series = s })
		require.NoError(t, err, want)
		assert.Regexp(t, want, fmt.Sprint(series.Unread))
	}
}
