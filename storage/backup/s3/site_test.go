package s3

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage/backup"
)

var errInjected = errors.New("injected")

// memBucket is a bucket in memory.
type memBucket struct {
	mu               sync.Mutex
	objects          map[string][]byte
	refused          map[string]error // downloads
	rejects          *regexp.Regexp   // keys that cannot be written or deleted
	archived         map[string]bool
	requests, failAt int
	failAfterEffect  bool
}

func (m *memBucket) do(effect func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
	if m.requests != m.failAt || m.failAfterEffect {
		effect()
	}
	if m.requests == m.failAt {
		return errInjected
	}
	return nil
}

func (m *memBucket) isRejected(key string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rejects != nil && m.rejects.MatchString(key)
}

func memVersion(data []byte) string {
	return versionOf(int64(len(data)), fmt.Sprint(crc32.ChecksumIEEE(data)))
}

func (m *memBucket) put(_ context.Context, key string, data []byte) (string, error) {
	if m.isRejected(key) {
		return "", errInjected
	}
	return memVersion(data), m.do(func() {
		m.objects[key], m.archived[key] = bytes.Clone(data), false
	})
}

func (m *memBucket) get(_ context.Context, key string, _ int64) (data []byte, err error) {
	if err := m.do(func() { data = m.objects[key] }); err != nil {
		return nil, err
	}
	return data, m.refused[key]
}

func (m *memBucket) list(_ context.Context, prefix, after string, f func(string, object)) error {
	return m.do(func() {
		for key, data := range m.objects {
			if strings.HasPrefix(key, prefix) && key > after {
				f(key, object{memVersion(data), m.archived[key]})
			}
		}
	})
}

func (m *memBucket) remove(_ context.Context, keys []string) error {
	if slices.ContainsFunc(keys, m.isRejected) {
		return errInjected
	}
	return m.do(func() {
		for _, key := range keys {
			delete(m.objects, key)
		}
	})
}

func (m *memBucket) keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.objects))
}

// lose deletes the objects whose keys contain part.
func (m *memBucket) lose(part string) {
	maps.DeleteFunc(m.objects, func(key string, _ []byte) bool { return strings.Contains(key, part) })
}

// site is a directory of backups and its store. Each transaction contains a word.
type site struct {
	*memBucket
	t     *testing.T
	dir   string
	store *Store
}

func newSite(t *testing.T) *site {
	m := &memBucket{
		objects:  map[string][]byte{},
		refused:  map[string]error{},
		archived: map[string]bool{},
	}
	s := &site{m, t, t.TempDir(), &Store{bucket: m, name: "b", prefix: "p"}}
	s.snapshot()
	return s
}

func (s *site) clone() *site {
	c := *s
	c.dir = s.t.TempDir()
	require.NoError(s.t, os.CopyFS(c.dir, os.DirFS(s.dir)))
	return &c
}

func (s *site) newest() *backup.Backup {
	list, err := backup.List(s.dir)
	require.NoError(s.t, err)
	if len(list) == 0 {
		b := new(backup.Backup)
		b.Series, b.Last.Time = strings.Repeat("A", 26), time.Unix(1e9, 0)
		return b
	}
	return list[len(list)-1]
}

func (s *site) snapshot() { s.snapshotOf([]byte("tree"), nil) }

func (s *site) snapshotOf(znodes, etcd []byte) {
	previous, b := s.newest(), new(backup.Backup)
	b.Series, b.Number, b.First = previous.Series, previous.Number+1, previous.Last
	b.First.Time = b.First.Time.Add(time.Second)
	b.Last, b.Path = b.First, filepath.Join(s.dir, b.Name())
	b.Znodes.Write(znodes)
	b.Etcd.Write(etcd)
	b.Log.CRC = b.Znodes.CRC
	require.NoError(s.t, os.Mkdir(b.Path, 0o700))
	for name, data := range map[string][]byte{"znodes": znodes, "etcd": etcd, "log": nil} {
		require.NoError(s.t, os.WriteFile(filepath.Join(b.Path, name), data, 0o600))
	}
	require.NoError(s.t, b.SaveManifest())
}

func (s *site) logIn(dir string) []byte {
	log, err := os.ReadFile(filepath.Join(dir, "log"))
	require.NoError(s.t, err)
	return log
}

func (s *site) write(word string) {
	b := s.newest()
	hdr := proto.TxnHeader{Zxid: b.Last.Zxid + 1}
	txn := append(hdr.Append(nil), word...)
	frame := append(binary.BigEndian.AppendUint32([]byte{'t'}, uint32(len(txn))), txn...)
	b.Log.Write(frame)
	b.Txns++
	log := binary.BigEndian.AppendUint32(append(s.logIn(b.Path), frame...), b.Log.CRC)
	b.Log.Size = int64(len(log))
	b.Last.Zxid++
	b.Last.Time = b.Last.Time.Add(time.Duration(word[0]) * time.Second / 10)
	require.NoError(s.t, os.WriteFile(filepath.Join(b.Path, "log"), log, 0o600))
	require.NoError(s.t, b.SaveManifest())
}

func (s *site) uploader() *Uploader {
	return &Uploader{
		Store:    s.store,
		Path:     s.dir,
		Keep:     1,
		Uploaded: func(*backup.Backup, string) {},
		Warn:     func(err error) { s.t.Log(err) },
	}
}

// upload is one run of a job.
func (s *site) upload(word string) *Uploader {
	s.write(word)
	u := s.uploader()
	require.NoError(s.t, u.Flush(s.t.Context()))
	return u
}

func (s *site) follow() *Uploader {
	u := s.uploader()
	var wg sync.WaitGroup
	wg.Go(func() { u.Follow(s.t.Context(), time.Second) })
	s.t.Cleanup(wg.Wait)
	return u
}

// fetch returns the log of a restore.
func (s *site) fetch(prefix string, target backup.Target) ([]byte, error) {
	store, dir := *s.store, s.t.TempDir()
	store.prefix = prefix
	series, err := store.Series(s.t.Context(), target, func(error) {})
	if err == nil {
		_, err = series.Fetch(s.t.Context(), target, dir, func(string, int64, int64) {})
	}
	if err != nil {
		return nil, err
	}
	return s.logIn(dir), nil
}

// requireRestorable checks the series of u, and returns its name.
func (s *site) requireRestorable(u *Uploader) string {
	s.t.Helper()
	series, _ := u.destination()
	log, err := s.fetch(series, backup.Target{})
	require.NoError(s.t, err)
	require.Equal(s.t, s.logIn(s.newest().Path), log)
	require.Equal(s.t, s.newest().Last.Time.UnixMilli(), u.Newest().UnixMilli(), "the metric")
	return path.Base(series)
}
