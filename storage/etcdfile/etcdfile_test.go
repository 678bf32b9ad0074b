package etcdfile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/test/harness/must"
)

// sample returns a key space with every kind of data, and its storage.
func sample(t testing.TB, changes int) (*mvcc.Store, *mvcc.Memory) {
	t.Helper()
	keeper, err := etcdauth.New(etcdauth.Options{})
	require.NoError(t, err)
	memory := &mvcc.Memory{}
	s, err := mvcc.Open(memory, mvcc.Options{Authority: keeper.Authority})
	require.NoError(t, err)
	z := proto.Zxid(3 << 32)
	do := func(requests ...mvcc.Message) {
		for _, m := range requests {
			b, err := mvcc.NewRecord(m).Encode()
			require.NoError(t, err)
			z++
			r, err := s.Apply(z, b)
			require.NoError(t, err, "%v", m)
			require.NoError(t, r.Err, "%v", m)
		}
	}
	do(&pb.LeaseGrantRequest{ID: 7, TTL: 1000}, &pb.LeaseGrantRequest{ID: -1, TTL: 2000},
		&pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 7, Remaining_TTL: 500}}},
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 9},
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 9},
		&pb.AuthUserAddRequest{Name: "root", HashedPassword: "aGFzaA=="}, &pb.AuthUserAddRequest{Name: "u", Options: &authpb.UserAddOptions{NoPassword: true}},
		&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}, &pb.AuthRoleAddRequest{Name: "r"},
		&pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: &authpb.Permission{Key: []byte("a"), RangeEnd: []byte{0}}})
	random := rand.New(rand.NewPCG(1, 1))
	for i := range changes {
		key := fmt.Appendf(nil, "key%d", random.IntN(changes/2+1))
		switch random.IntN(5) {
		case 0:
			do(&pb.DeleteRangeRequest{Key: key, RangeEnd: append(key, 0xff)})
		case 1:
			do(&pb.PutRequest{Key: key, Value: []byte("leased"), Lease: 7})
		default:
			do(&pb.PutRequest{Key: key, Value: make([]byte, random.IntN(400))})
		}
		if i == changes/3 {
			do(&pb.CompactionRequest{Revision: s.Revision()})
			// A large compaction remains unfinished.
			for s.CompactStep(10); s.Compacting() && changes < 100; {
				s.CompactStep(10)
			}
		}
	}
	do(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: 1 << 63}, &pb.AuthEnableRequest{})
	memory.Commit(s.ForceTakeBatch())
	return s, memory
}

func image(t testing.TB, v mvcc.View) []byte {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, mvcc.WriteImage(&b, v))
	return b.Bytes()
}

func imported(t testing.TB, path string, applied proto.Zxid) (*mvcc.Memory, error) {
	t.Helper()
	m := &mvcc.Memory{}
	_, err := Import(path, applied, func(b *mvcc.Batch) error { m.Commit(b); return nil })
	return m, err
}

func TestRoundTrip(t *testing.T) {
	for _, changes := range []int{0, 1, 30, 3000} {
		s, memory := sample(t, changes)
		path := filepath.Join(t.TempDir(), "db")
		require.NoError(t, Create(path, memory.View()))
		got, err := imported(t, path, s.Applied())
		require.NoError(t, err)
		if !bytes.Equal(image(t, memory.View()), image(t, got.View())) {
			t.Errorf("%d changes: the imported state differs", changes)
		}
		// Send must send the same bytes. With a checksum at the end, damage must be detected.
		var sent bytes.Buffer
		dir := t.TempDir()
		err = Send(memory.View(), dir, func(file io.Reader, size int64) error {
			if n, err := sent.ReadFrom(file); err != nil || n != size {
				t.Errorf("%d bytes (%v), want %d", n, err, size)
			}
			return nil
		})
		require.NoError(t, err)
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		assert.Empty(t, left)
		if b, err := os.ReadFile(path); err != nil || !bytes.Equal(b, sent.Bytes()) {
			t.Errorf("%d changes: %d bytes, not %d; %v", changes, sent.Len(), len(b), err)
		}
		sum := sha256.Sum256(sent.Bytes())
		whole := append(sent.Bytes(), sum[:]...)
		summed := filepath.Join(dir, "summed")
		require.NoError(t, os.WriteFile(summed, whole, 0o600))
		got, err = imported(t, summed, s.Applied())
		require.NoError(t, err)
		assert.True(t, bytes.Equal(image(t, memory.View()), image(t, got.View())),
			"the images differ")
		if got, err := CheckSum(summed); err != nil || got != sum {
			t.Errorf("checksum %x (%v), want %x", got, err, sum)
		}
		_, err = CheckSum(path)
		assert.ErrorIs(t, err, ErrFile, "without a checksum")
		whole[len(whole)/2] ^= 1
		require.NoError(t, os.WriteFile(summed, whole, 0o600))
		_, err = CheckSum(summed)
		assert.ErrorIs(t, err, ErrFile)
		_, err = imported(t, summed, 1)
		assert.ErrorIs(t, err, ErrFile)
	}
}

func TestEmptyStorage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	require.NoError(t, Create(path, (&mvcc.Memory{}).View()))
	got, err := imported(t, path, 0)
	require.NoError(t, err)
	s, err := mvcc.Open(got, mvcc.Options{})
	require.NoError(t, err)
	assert.EqualValues(t, 1, s.Revision())
	assert.EqualValues(t, -1, s.Compacted())
	assert.Zero(t, s.Size())
	assert.ErrorIs(t, Create(path, (&mvcc.Memory{}).View()), os.ErrExist)
}

// TestBucketsOfEtcd checks the contents of the buckets other than key.
func TestBucketsOfEtcd(t *testing.T) {
	_, memory := sample(t, 10)
	path := filepath.Join(t.TempDir(), "db")
	require.NoError(t, Create(path, memory.View()))
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, db.Close())
	}()
	var got []string
	err = db.View(func(tx *bbolt.Tx) error {
		for _, bucket := range [][]byte{bucketMeta, bucketMembers, bucketMembersRemoved, bucketCluster, bucketAuth, bucketAlarm, bucketLease} {
			err := forEach(tx, bucket, func(key, value []byte) error {
				got = append(got, fmt.Sprintf("%s %q=%q", bucket, key, value))
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	want := []string{
		`meta "consistent_index"="\x00\x00\x00\x03\x00\x00\x00\x17"`,
		`meta "finishedCompactRev"="\x00\x00\x00\x00\x00\x00\x00\x04_\x00\x00\x00\x00\x00\x00\x00\x00"`,
		`meta "scheduledCompactRev"="\x00\x00\x00\x00\x00\x00\x00\x04_\x00\x00\x00\x00\x00\x00\x00\x00"`,
		`meta "storageVersion"="3.6.0"`,
		`meta "term"="\x00\x00\x00\x00\x00\x00\x00\x03"`,
		`cluster "clusterVersion"="3.6.0"`,
		`auth "authEnabled"="\x01"`,
		`auth "authRevision"="\x00\x00\x00\x00\x00\x00\x00\x06"`,
		`alarm "\b\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01\x10\x02"=""`,
		`lease "\x00\x00\x00\x00\x00\x00\x00\a"="\b\a\x10\xe8\a\x18\xf4\x03"`,
		`lease "\xff\xff\xff\xff\xff\xff\xff\xff"="\b\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x10\xd0\x0f"`,
	}
	assert.NoError(t, err)
	assert.Equal(t, want, got)
}

// TestOtherFiles imports files that are not etcd databases.
func TestOtherFiles(t *testing.T) {
	dir := t.TempDir()
	database := func(fill func(put func(bucket, key, value string))) string {
		path := filepath.Join(dir, "other")
		require.NoError(t, os.RemoveAll(path))
		db, err := bbolt.Open(path, 0o600, nil)
		require.NoError(t, err)
		err = db.Update(func(tx *bbolt.Tx) error {
			fill(func(bucket, key, value string) {
				b, err := tx.CreateBucketIfNotExists([]byte(bucket))
				if err == nil && key != "" {
					err = b.Put([]byte(key), []byte(value))
				}
				require.NoError(t, err)
			})
			return nil
		})
		require.NoError(t, errors.Join(err, db.Close()))
		return path
	}
	for _, record := range [][3]string{
		{}, {"key", "short", ""}, {"meta", "scheduledCompactRev", "x"}, {"meta", "finishedCompactRev", "\xff\xff\xff\xff\xff\xff\xff\x00"},
		{"lease", "12345678", ""}, {"lease", "12345678", "\xff"}, {"alarm", "\xff", ""}, {"auth", "authRevision", "1"},
		{"authUsers", "u", "\xff"}, {"authUsers", "u", ""}, {"authRoles", "r", ""},
	} {
		path := database(func(put func(bucket, key, value string)) {
			if record[0] == "" {
				return
			}
			put("key", "", "")
			put("meta", "", "")
			put(record[0], record[1], record[2])
		})
		_, err := imported(t, path, 1)
		assert.ErrorIs(t, err, ErrFile, "%q", record)
	}
	_, err := imported(t, filepath.Join(dir, "none"), 1)
	assert.ErrorIs(t, err, os.ErrNotExist)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "text"), make([]byte, 1<<16), 0o600))
	_, err = imported(t, filepath.Join(dir, "text"), 1)
	assert.ErrorIs(t, err, ErrFile)
}

// TestCorruptPages imports databases without a checksum that are damaged or incomplete. Import may
// succeed or return an error, but must not crash.
func TestCorruptPages(t *testing.T) {
	s, memory := sample(t, 200)
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	require.NoError(t, Create(path, memory.View()))
	whole, err := os.ReadFile(path)
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(2, 2))
	refused := 0
	for i := range 400 {
		b := bytes.Clone(whole)
		switch {
		case i%10 == 0:
			b = b[:random.IntN(len(b))]
		case i%10 < 5: // in the header of a page
			b[random.IntN(len(b)/4096)*4096+random.IntN(64)] ^= byte(1 << random.IntN(8))
		default:
			for range 20 {
				b[random.IntN(len(b))] = byte(random.IntN(256))
			}
		}
		damaged := filepath.Join(dir, "damaged")
		require.NoError(t, os.WriteFile(damaged, b, 0o600))
		switch _, err := imported(t, damaged, s.Applied()); {
		case errors.Is(err, ErrFile):
			refused++
		case err != nil:
			t.Errorf("damage at %d: got %v, want no error or %v", i, err, ErrFile)
		}
	}
	assert.GreaterOrEqual(t, refused, 50, "files were refused")
}

// TestCommitFails checks that Import returns the error of commit and does not report the file as
// damaged. The small file needs one batch, and the large one several.
func TestCommitFails(t *testing.T) {
	for _, changes := range []int{10, 10_000} {
		_, memory := sample(t, changes)
		path := filepath.Join(t.TempDir(), "db")
		require.NoError(t, Create(path, memory.View()))
		failed := errors.New("no space")
		_, err := Import(path, 1, func(*mvcc.Batch) error { return failed })
		assert.ErrorIs(t, err, failed, "%d changes", changes)
		assert.NotErrorIs(t, err, ErrFile, "%d changes", changes)
	}
}

// TestImportLockedFile imports a database that is open for writing, as in a running etcd.
func TestImportLockedFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, nil)
	require.NoError(t, err)
	defer db.Close()
	_, err = imported(t, path, 1)
	require.Error(t, err)
	assert.NotErrorIs(t, err, ErrFile)
	assert.Contains(t, err.Error(), "stop etcd")
}

// Create writes the database of a view to a new file and syncs it.
func Create(path string, v mvcc.View) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create etcd database: %w", err)
	}
	planned, err := plan(v)
	if err == nil {
		err = write(syncedFile{f}, v, planned)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(fmt.Errorf("create etcd database %s: %w", path, err), os.Remove(path))
	}
	return nil
}

func TestSizeIncludesAlarmsThatFillSeveralPages(t *testing.T) {
	s, memory := sample(t, 3)
	for id := range uint64(1000) {
		alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: id}
		must.Get(s.Apply(s.Applied()+1, must.Get(mvcc.NewRecord(alarm).Encode())(t)))(t)
	}
	memory.Commit(s.ForceTakeBatch())
	require.NoError(t, Send(memory.View(), t.TempDir(), readAll))
}
