package datadir

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/etcdfile"
	"zebu/storage/inuse"
	"zebu/storage/replicastore"
)

// The epoch of data from a cluster exceeds the term of its file by importEpochMargin. So the old
// members are behind it even after more elections. That identifies those which report no origin.
// A file that etcdutl has restored has lost its term, so this holds only for the first such import.
const (
	importEpochMargin = 0x1000
	maxImportedTerm   = 1 << 30 // leaves half of the epochs to the new ensemble
)

// importPattern matches the directories of imports that are not complete.
const importPattern = ".from-etcd.*"

// importZxid returns the zxid of the data that is imported from a file. It is also the origin of
// the new history. Its counter consists of 28 bits of sum, so servers whose directories were made
// from different files refuse each other. It is not 0, because a server with an empty directory
// must get a snapshot from the leader: no log leads to that state.
func importZxid(from etcdSource) (proto.Zxid, error) {
	var term uint64
	var err error
	if from.file != "" {
		term, err = etcdfile.Term(from.file)
	}
	epoch := proto.Epoch(1)
	if term > 0 || from.member {
		epoch = proto.Epoch(min(term, maxImportedTerm)) + importEpochMargin
	}
	return proto.MakeZxid(epoch, 1+binary.BigEndian.Uint32(from.sum[:])>>4), err
}

// ImportEtcd creates the data directory of a new server from a file written by `etcdctl snapshot
// save`. The directory gets the keys with their revisions since the last compaction, the leases,
// the users and the roles. It contains no znodes.
//
// No server may have used dir before. cfg is the configuration of the new server. dir is its
// dataDir, or can be moved there later. The file must have its checksum. Errors about the file wrap
// [etcdfile.ErrFile].
func ImportEtcd(cfg *conf.Config, file, dir string, log *zap.Logger) (made OfflineEtcd, err error) {
	if err := errors.Join(vfs.CheckDir(dir), vfs.CheckDir(VersionDir(cfg.DataLogDir))); err != nil {
		return made, err
	}
	sum, err := etcdfile.CheckSum(file)
	if err != nil {
		return made, err
	}
	return importSource(cfg, etcdSource{file: file, sum: sum}, filepath.Clean(dir), log)
}

// ImportEtcdMember is like [ImportEtcd] for the database of a stopped etcd member, and the writes
// of its log that the database lacks. It creates the dataDir of cfg.
func ImportEtcdMember(
	cfg *conf.Config, database string, writes []mvcc.Record, log *zap.Logger,
) (OfflineEtcd, error) {
	from := etcdSource{file: database, writes: writes, member: true}
	_, _ = rand.Read(from.sum[:]) // no other server has this state
	return importMember(cfg, from, log)
}

// ImportRestoredMember is like [ImportEtcdMember] for one of several databases that etcdutl has
// restored. Servers with the same snapshot and the same id of etcd's cluster form one ensemble.
func ImportRestoredMember(
	cfg *conf.Config, database string, clusterID uint64, log *zap.Logger,
) (OfflineEtcd, error) {
	content, err := etcdfile.ContentSum(database)
	if err != nil {
		return OfflineEtcd{}, err
	}
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(content[:], clusterID))
	return importMember(cfg, etcdSource{file: database, sum: sum, member: true}, log)
}

// FoundEtcdCluster creates the dataDir of cfg for the only member of a new cluster. The state is
// empty, but has a random origin. So it never mixes with an earlier cluster of the same flags.
func FoundEtcdCluster(cfg *conf.Config, log *zap.Logger) error {
	var from etcdSource
	_, _ = rand.Read(from.sum[:])
	_, err := importMember(cfg, from, log)
	return err
}

func importMember(cfg *conf.Config, from etcdSource, log *zap.Logger) (OfflineEtcd, error) {
	if err := vfs.MkdirAllDurably(vfs.OS, cfg.DataDir, 0o700); err != nil {
		return OfflineEtcd{}, err
	}
	lock, err := vfs.OS.Lock(filepath.Join(cfg.DataDir, ".import.lock"))
	if err != nil {
		return OfflineEtcd{}, err
	}
	defer lock.Close()
	// A pod that is killed during each import must not fill the disk.
	if err := removeIncompleteImports(cfg.DataDir); err != nil {
		return OfflineEtcd{}, err
	}
	return importSource(cfg, from, cfg.DataDir, log)
}

func removeIncompleteImports(dir string) (err error) {
	remains, _ := fs.Glob(os.DirFS(dir), importPattern)
	for _, name := range remains {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	return err
}

// etcdSource is a database of etcd, and the writes that follow it.
type etcdSource struct {
	file   string            // "" for an empty state
	sum    [sha256.Size]byte // identifies the state
	writes []mvcc.Record
	member bool // the file is in the directory of a member
}

// replay applies the writes to the state at z.
func (s etcdSource) replay(keys *replicastore.OpenKeys, z proto.Zxid) error {
	store := keys.Store
	for i, write := range s.writes {
		if write.Request == nil {
			store.Advance(z + proto.Zxid(i+1))
			continue
		}
		if grant, ok := write.Request.(*pb.LeaseGrantRequest); ok {
			// etcd does this after it has logged the request.
			grant.TTL = max(grant.TTL, MinLeaseTTL)
		}
		record, err := write.Encode()
		var result mvcc.Result
		if err == nil {
			result, err = store.Replay(z+proto.Zxid(i+1), record)
		}
		if err == nil {
			err = keys.CommitIfFull()
		}
		if err != nil {
			return fmt.Errorf("apply etcd's log: %w", err)
		}
		if s.member && mayHaveSucceeded(write, result.Err) { // no later step compares the result
			return fmt.Errorf("etcd's log ends with a write that zebu rejects (%w), but that etcd "+
				"may have acknowledged: start etcd, write any key, and stop it with SIGTERM",
				rpctypes.Error(result.Err))
		}
	}
	return nil
}

// mayHaveSucceeded reports whether a release of etcd may have accepted a write that has failed
// here. Releases differ in permissions and quotas, except for a plain put.
func mayHaveSucceeded(write mvcc.Record, failure error) bool {
	put, isPut := write.Request.(*pb.PutRequest)
	if isPut && put.Lease == 0 && !put.PrevKv && !put.IgnoreValue && !put.IgnoreLease {
		return false
	}
	return !slices.Contains([]error{
		nil, mvcc.ErrCorrupt, mvcc.ErrCompacted, mvcc.ErrFutureRev, mvcc.ErrKeyNotFound,
		mvcc.ErrLeaseNotFound, mvcc.ErrLeaseExists,
	}, failure)
}

func importSource(
	cfg *conf.Config, from etcdSource, dir string, log *zap.Logger,
) (made OfflineEtcd, err error) {
	if err := checkUnused(cfg, dir); err != nil {
		return made, err
	}
	_, statErr := os.Stat(dir)
	if err := vfs.MkdirAllDurably(vfs.OS, dir, 0o700); err != nil {
		return made, err
	}
	// The directory gets its final name last, so that an incomplete one is never used.
	tmp, err := os.MkdirTemp(dir, importPattern)
	if err != nil {
		return made, err
	}
	defer func() {
		err = errors.Join(err, os.RemoveAll(tmp))
		if err != nil && statErr != nil {
			_ = os.Remove(dir) // fails if it contains other files
		}
	}()
	own := *cfg
	own.DataDir, own.DataLogDir = tmp, tmp
	if made, err = writeImported(&own, from, log); err != nil {
		return made, err
	}
	if err := writeID(cfg, dir); err != nil {
		return made, err
	}
	made.Dir = filepath.Join(VersionDir(dir), "etcd")
	return made, moveIntoPlace(vfs.OS, cfg, tmp, dir)
}

// checkUnused returns an error if dir cannot become the data directory of cfg.
func checkUnused(cfg *conf.Config, dir string) error {
	if _, err := os.Lstat(VersionDir(dir)); err == nil {
		return fmt.Errorf("%s: %w; %s contains server data", VersionDir(dir), fs.ErrExist, dir)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if logs := filepath.Clean(cfg.DataLogDir); logs != filepath.Clean(cfg.DataDir) {
		if old, err := fs.Glob(os.DirFS(VersionDir(logs)), "log.*"); err != nil || len(old) > 0 {
			return errors.Join(err, fmt.Errorf("dataLogDir %s contains transaction logs", logs))
		}
	}
	if err := inuse.Check(dir); err != nil {
		return err
	}
	id, err := os.ReadFile(filepath.Join(dir, "myid"))
	switch own := strconv.FormatInt(int64(cfg.Quorum.ServerID), 10); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case cfg.Distributed() && strings.TrimSpace(string(id)) != own:
		return fmt.Errorf("%s contains %q, but the configuration is for server %s",
			filepath.Join(dir, "myid"), bytes.TrimSpace(id), own)
	}
	return nil
}

// writeImported writes the imported state into an empty data directory.
func writeImported(
	cfg *conf.Config, from etcdSource, log *zap.Logger,
) (made OfflineEtcd, err error) {
	first, err := importZxid(from)
	if err != nil {
		return made, err
	}
	z := first + proto.Zxid(len(from.writes))
	users, err := etcdauth.New(etcdauth.Options{})
	if err != nil {
		return made, err
	}
	o := &Offline{cfg: cfg, accepted: z.Epoch(), current: z.Epoch(), epochs: true}
	if o.rep, err = firstState(cfg, z); err != nil {
		return made, err
	}
	if err := o.writeState(cfg.DataDir); err != nil {
		return made, err
	}
	keyOptions := mvcc.Options{Quota: cfg.Etcd.Quota, Authority: users.Authority}
	keys := replicastore.BadgerKeys(cfg.DataDir, keyOptions, log)
	p, err := keys.Create(z, func(s replicastore.Storage) error {
		if from.file == "" {
			return nil
		}
		_, err := etcdfile.Import(from.file, first, s.Commit)
		return err
	})
	if errors.Is(err, mvcc.ErrDamaged) {
		err = fmt.Errorf("import %s: %w: %w", from.file, etcdfile.ErrFile, err)
	}
	if err != nil {
		return made, err
	}
	if err = from.replay(p, first); err == nil {
		p.Store.Advance(z)
		err = keys.Use(p)
	}
	isFenced := len(p.Store.Alarms(pb.AlarmType_CORRUPT)) > 0 // then etcd has no later writes
	if err := errors.Join(err, p.Close()); err != nil {
		return made, err
	}
	if from.file != "" && !from.member && !isFenced {
		err = recordRaftIndex(cfg, from.file, z)
	}
	_, readErr := made.read(keys)
	return made, errors.Join(err, readErr)
}

// firstState returns the state of a new server, with z as its zxid and origin.
func firstState(cfg *conf.Config, z proto.Zxid) (*replica.Replica, error) {
	opt := replicaOptions(cfg)
	opt.Etcd = true
	var snapshot bytes.Buffer
	if err := storage.EncodeSnapshot(&snapshot, replica.New(opt).Image()); err != nil {
		return nil, err
	}
	rep := replica.New(opt)
	l := rep.Loader()
	if err := storage.DecodeSnapshot(&snapshot, l); err != nil {
		return nil, err
	}
	if err := l.Finish(z); err != nil {
		return nil, err
	}
	rep.Tree().SetOrigin(z)
	return rep, nil
}

// writeID writes the file myid for a member of an ensemble, unless it exists.
func writeID(cfg *conf.Config, dir string) error {
	path := filepath.Join(dir, "myid")
	if _, err := os.Lstat(path); err == nil || !cfg.Distributed() {
		return nil
	}
	return vfs.ReplaceFile(vfs.OS, path, fmt.Appendf(nil, "%d\n", cfg.Quorum.ServerID))
}
