package replicastore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

// server has the files of a real server, with the keys in Badger. It runs only during a call.
type server struct {
	*testing.T
	dataDir string
	member  bool
	alone   bool
	etcdOff bool
	fs      vfs.FS
	options func(*storage.Options) // may be nil
	engine  *plainEngine           // nil for Badger

	etcdFlags bool

	h *History
	r *Recovered
}

// newServer returns a server whose dataDir has the characters of a pattern in its name.
func newServer(t *testing.T, member bool) *server {
	t.Helper()
	s := &server{T: t, member: member, fs: vfs.OS}
	s.dataDir = filepath.Join(s.TempDir(), "zk[1]")
	return s
}

// TempDir prefers a directory in memory, where syncs are fast.
func (s *server) TempDir() string {
	dir, err := os.MkdirTemp("/dev/shm", "history")
	if err != nil {
		return s.T.TempDir()
	}
	s.Cleanup(func() { require.NoError(s, os.RemoveAll(dir)) })
	return dir
}

func (s *server) path(names ...string) string {
	return filepath.Join(s.dataDir, "version-2", filepath.Join(names...))
}

func (s *server) open(fsys vfs.FS) (*History, error) {
	opt := storage.DefaultOptions(s.dataDir)
	opt.FS, opt.PreallocBytes = fsys, 0
	if s.options != nil {
		s.options(&opt)
	}
	store, err := storage.Open(opt)
	if err != nil {
		return nil, err
	}
	h := &History{
		Store:   store,
		Replica: replica.Options{ServerID: 1, Tick: 100, Etcd: !s.etcdOff, AllEtcd: s.etcdFlags},
		Member:  s.member,
		Alone:   s.alone,
	}
	if !s.etcdOff {
		users, err := etcdauth.New(etcdauth.Options{})
		require.NoError(s, err)
		h.Keys = BadgerKeys(s.dataDir, mvcc.Options{Authority: users.Authority}, zap.NewNop())
		h.Keys.FS = fsys
		if s.engine != nil {
			h.Keys.Engine = s.engine
		}
		h.SyncKeys = func() error { return h.Keys.Use(s.r.Keys) }
	}
	return h, nil
}

// verdict is what a start or a check reports. It is "" if the server serves or votes.
func verdict(r *Recovered, err error) string {
	var keys *KeysError
	switch {
	case errors.As(err, &keys):
		return err.Error() + " (" + acceptName + ": " + keys.loss + ")"
	case err != nil:
		return err.Error()
	case r.Damage != "":
		return "damaged: " + r.Damage
	case r.BadKeys != nil:
		return r.BadKeys.Error()
	}
	return ""
}

func (s *server) recover() (err error) {
	if s.h, err = s.open(s.fs); err != nil {
		return err
	}
	if s.r, err = s.h.Recover(replica.Clock{Wall: 1}); err != nil {
		return errors.Join(err, s.h.Store.Close())
	}
	return nil
}

// start starts the server, and returns its verdict. If that is not "", it stops the server again.
// Before that, Check must come to the same verdict without changing a file.
func (s *server) start() string {
	s.Helper()
	var checked string
	_, err := os.Stat(s.path())
	exists := err == nil
	if exists {
		before := s.listing()
		h, err := s.open(vfs.ReadOnly(vfs.OS))
		checked = verdict(&Recovered{}, err)
		if err == nil {
			checked = verdict(h.Check())
			require.NoError(s, h.Store.Close())
		}
		if after := s.listing(); after != before {
			s.Errorf("the check has changed\n%s\nto\n%s", before, after)
		}
	}
	err = s.recover()
	got := verdict(s.r, err)
	if exists && strings.Replace(got, "open etcd storage", "etcd storage", 1) != checked {
		s.Errorf("the start says %q, but the check says %q", got, checked)
	}
	if err == nil && got != "" {
		logIsSuspect := s.r.Damage != "" || s.r.Info.Empty ||
			strings.Contains(got, "which is not in the log")
		if logIsSuspect && !s.r.Disk.Lost {
			s.Errorf("the member votes: %s", got)
		}
		s.stop()
	}
	return got
}

func (s *server) listing() (text string) {
	s.Helper()
	require.NoError(s, filepath.Walk(s.dataDir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() && info.Name() != "zebu.lock" {
			text += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
		return err
	}))
	return text
}

func (s *server) stop() {
	s.Helper()
	if s.r.Keys != nil {
		require.NoError(s, s.r.Keys.Close())
	}
	require.NoError(s, s.h.Store.Close())
}

// run starts the server, does the steps, and stops it. A step is "snapshot", "znode", "acl",
// "child" or "session" for a transaction of ZooKeeper, "epoch" for one that begins an epoch,
// "signed" for a put by a user, or one of etcdRequest.
func (s *server) run(steps ...string) {
	s.Helper()
	require.Empty(s, s.start())
	s.do(steps...)
	s.stop()
}

func (s *server) do(steps ...string) {
	s.Helper()
	rep := s.r.Replica
	s.commit()
	for _, step := range steps {
		if step == "snapshot" {
			_, err := s.h.Snapshot(rep.Image())
			require.NoError(s, err)
			s.h.Store.Log().Roll()
			continue
		}
		s.log(step)
		s.commit()
	}
}

// log logs a transaction and passes it to the replica, which does not know that it is committed.
func (s *server) log(step string) {
	s.Helper()
	rep := s.r.Replica
	z := rep.Applied() + 1
	if step == "epoch" {
		z = proto.MakeZxid(z.Epoch()+1, 1)
	}
	hdr, body := transaction(s.T, z, step)
	var b storage.Batch
	b.Add(z, append(hdr.Append(nil), body...))
	require.NoError(s, errors.Join(s.h.Store.Log().Append(&b), rep.Replay(hdr, body)))
}

func (s *server) commit() {
	s.Helper()
	if rep := s.r.Replica; s.r.Keys != nil {
		require.NoError(s, errors.Join(rep.ConfirmEtcd(rep.EtcdWaiting()), s.r.Keys.commitAll()))
	}
}

func transaction(t *testing.T, z proto.Zxid, step string) (*proto.TxnHeader, []byte) {
	t.Helper()
	if step == "znode" {
		set := proto.SetDataTxn{Path: "/", Version: 1}
		return &proto.TxnHeader{Zxid: z, Type: proto.OpSetData}, set.Append(nil)
	}
	if step == "acl" {
		set := proto.SetACLTxn{Path: proto.ConfigPath, ACL: []proto.ACL{{Perms: 1}}}
		return &proto.TxnHeader{Zxid: z, Type: proto.OpSetACL}, set.Append(nil)
	}
	if step == "child" {
		create := proto.CreateTxn{Path: proto.ConfigPath + "/a", ParentCVersion: 1}
		return &proto.TxnHeader{Zxid: z, Type: proto.OpCreate}, create.Append(nil)
	}
	if step == "session" || step == "epoch" {
		hdr := &proto.TxnHeader{ClientID: proto.SessionID(z), Zxid: z, Type: proto.OpCreateSession}
		return hdr, proto.AppendInt32(nil, 1000)
	}
	request := mvcc.NewRecord(etcdRequest(step))
	if step == "signed" {
		request.User = "root"
	}
	record, err := request.Encode()
	require.NoError(t, err)
	return &proto.TxnHeader{Zxid: z, Type: proto.OpEtcd}, proto.AppendBuf(nil, record)
}

// etcdRequest returns the request of a step. A single word is the name of a key to put.
func etcdRequest(step string) mvcc.Message {
	switch verb, name, _ := strings.Cut(step, " "); verb {
	case "large":
		return &pb.PutRequest{Key: []byte(step), Value: make([]byte, 500<<10)}
	case "fill":
		return &pb.PutRequest{Key: []byte(name), Value: valueOf(name)}
	case "keep":
		return &pb.PutRequest{Key: []byte(name), IgnoreValue: true}
	case "compare":
		value := &pb.Compare_Value{Value: valueOf(name)}
		return putIf(&pb.Compare{Key: []byte(name), Target: pb.Compare_VALUE, TargetUnion: value}, "equal")
	case "add":
		return &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}}
	case "grant":
		return &pb.AuthUserGrantRoleRequest{User: name, Role: "root"}
	case "enable":
		return &pb.AuthEnableRequest{}
	case "create":
		return putIf(&pb.Compare{Key: []byte(name), Target: pb.Compare_CREATE}, name)
	}
	return &pb.PutRequest{Key: []byte(step), Value: []byte("-")}
}

func putIf(c *pb.Compare, key string) *pb.TxnRequest {
	put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte("-")}}
	return &pb.TxnRequest{Compare: []*pb.Compare{c}, Success: []*pb.RequestOp{{Request: put}}}
}

// keys returns the keys of the running server, after all transactions have been committed.
func (s *server) keys() string {
	s.Helper()
	s.commit()
	return keysOf(s.T, s.r.Keys.Store)
}

func keysOf(t *testing.T, store *mvcc.Store) string {
	t.Helper()
	all, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
	require.NoError(t, err)
	var names []string
	for _, kv := range all.Kvs {
		names = append(names, string(kv.Key))
	}
	return strings.Join(names, " ")
}

// requireKeys checks that the server starts with these keys, and that it keeps a new one.
func (s *server) requireKeys(want string) {
	s.Helper()
	s.run("z")
	s.requireOnly(strings.TrimSpace(want + " z"))
}

// requireOnly checks that the server starts with these keys.
func (s *server) requireOnly(want string) {
	s.Helper()
	require.Empty(s, s.start())
	defer s.stop()
	if got := s.keys(); got != want {
		s.Errorf("keys %q, want %q", got, want)
	}
}

// requireRefusal checks that the server does not start or does not vote, twice. It returns why.
func (s *server) requireRefusal(want string) string {
	s.Helper()
	var got string
	for range 2 {
		got = s.start()
		if got == "" {
			s.stop()
		}
		require.Contains(s, got, want)
	}
	return got
}

// files returns the paths in version-2 whose names match a pattern, in the order of their zxids.
func (s *server) files(pattern string) (paths []string) {
	s.Helper()
	names, err := fs.Glob(os.DirFS(s.path()), pattern)
	require.NoError(s, err)
	for _, name := range storage.SortByZxid(names) {
		paths = append(paths, s.path(name))
	}
	return paths
}

func (s *server) remove(patterns ...string) {
	s.Helper()
	for _, pattern := range patterns {
		for _, path := range s.files(pattern) {
			require.NoError(s, os.RemoveAll(path))
		}
	}
}

// backUp copies files of version-2. The result puts them back into a server's directory.
func (s *server) backUp(patterns ...string) (restore func(to *server)) {
	s.Helper()
	dir := s.TempDir()
	var names []string
	for _, pattern := range patterns {
		for _, path := range s.files(pattern) {
			name := filepath.Base(path)
			require.NoError(s, copyAll(path, filepath.Join(dir, name)))
			names = append(names, name)
		}
	}
	return func(to *server) {
		to.Helper()
		for _, name := range names {
			require.NoError(to, errors.Join(os.RemoveAll(to.path(name)),
				copyAll(filepath.Join(dir, name), to.path(name))))
		}
	}
}

func copyAll(from, to string) error {
	if info, err := os.Stat(from); err == nil && info.IsDir() {
		return os.CopyFS(to, os.DirFS(from))
	}
	b, err := os.ReadFile(from)
	return errors.Join(err, os.WriteFile(to, b, 0o600))
}

// purge keeps only the last snapshot and the last log.
func (s *server) purge() {
	s.Helper()
	for _, pattern := range []string{"log.*", "snapshot.*"} {
		paths := s.files(pattern)
		for _, path := range paths[:len(paths)-1] {
			require.NoError(s, os.Remove(path))
		}
	}
}

// downgrade leaves the files as the first releases write them.
func (s *server) downgrade() {
	s.Helper()
	s.remove("etcd/*/ID", "etcd/NEXT", syncedName)
}

// bothModes runs a test for a standalone server and for a member.
func bothModes(t *testing.T, name string, test func(s *server)) {
	t.Helper()
	for mode, member := range map[string]bool{"standalone": false, "member": true} {
		t.Run(name+"/"+mode, func(t *testing.T) {
			t.Parallel()
			test(newServer(t, member))
		})
	}
}
