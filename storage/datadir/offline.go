package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/inuse"
	"zebu/storage/replicastore"
)

// Offline is the state in the data directory of a server that is not running. It is the state with
// which that server would start. The logs and snapshots are not changed. No server can use the
// directory until Close.
type Offline struct {
	cfg   *conf.Config
	store *storage.Store
	rep   *replica.Replica

	accepted, current proto.Epoch
	epochs            bool // there are epoch files, or this is a member of an ensemble

	// Etcd describes the data of the etcd API.
	Etcd OfflineEtcd
	// IsFenced means that the key space has the alarm CORRUPT.
	IsFenced bool
}

// OfflineEtcd describes the data of the etcd API in a data directory.
type OfflineEtcd struct {
	Txns  int        // number of etcd transactions in the logs
	Later int        // how many of them the key space does not contain yet
	Last  proto.Zxid // zxid of the last of them; 0 if there is none

	// The following fields describe the key space at Zxid. The last transactions before the server
	// was killed may be in the log only. Dir is "" if there is no key space.
	Dir          string
	Err          error // why the key space cannot be opened; the fields below are unknown then
	Zxid         proto.Zxid
	Revision     int64
	Keys, Leases int64
	Users        int
	AuthRevision uint64 // counts the changes of users and roles
	AuthEnabled  bool
	Size         int64 // bytes of keys and values, including old revisions
}

// CheckLinks returns an error if [OpenOffline] would write through a link that [vfs.Guarded]
// refuses. It creates the locks, and Badger writes to its files when it opens them.
func CheckLinks(cfg *conf.Config) error {
	for _, dir := range []string{cfg.DataDir, cfg.DataLogDir} {
		if err := vfs.CheckDir(VersionDir(dir)); err != nil {
			return err
		}
	}
	return vfs.CheckFiles(vfs.Guarded, keysOf(cfg).Root())
}

// OpenOffline opens the data directories in cfg and reads their state.
func OpenOffline(cfg *conf.Config, log *zap.Logger) (*Offline, error) {
	if err := inuse.Check(cfg.DataDir, cfg.DataLogDir); err != nil {
		return nil, err
	}
	opt := StorageOptions(cfg, log)
	opt.FS = vfs.ReadOnly(vfs.OS)
	opt.AutoCreateDir = false
	store, err := storage.Open(opt)
	if err != nil {
		return nil, err
	}
	o := &Offline{cfg: cfg, store: store}
	if err := o.load(); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	o.openEtcd(log)
	if err := o.countEtcd(); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

func (o *Offline) load() error {
	opt := replicaOptions(o.cfg)
	opt.Etcd = true // even if zoo.cfg does not enable it now
	o.rep = replica.New(opt)
	info, err := o.store.Restore(o.rep.Loader(), func(hdr *proto.TxnHeader, _, body []byte) error {
		if hdr.Type == proto.OpEtcd {
			// The tree does not need the record. All records together could use too much memory.
			body = proto.AppendBuf(nil, nil)
		}
		return o.rep.Replay(hdr, body)
	})
	switch {
	case err != nil:
		return err
	case info.Empty:
		return fmt.Errorf("%s contains no server data", VersionDir(o.cfg.DataDir))
	}
	if err := o.rep.DigestError(); err != nil {
		return err
	}
	return o.readEpochs()
}

func (o *Offline) readEpochs() (err error) {
	_, err = o.store.AcceptedEpoch()
	o.epochs = err == nil || o.cfg.Distributed()
	if o.epochs {
		o.accepted, o.current, err = replicastore.Epochs(o.store, o.rep.Applied().Epoch())
		return err
	}
	return nil
}

// countEtcd counts the etcd transactions in all logs.
func (o *Offline) countEtcd() error {
	return o.store.Logged(-1, 1<<63-1, func(z proto.Zxid, txn []byte) error {
		d := proto.NewDecoder(txn)
		var hdr proto.TxnHeader
		hdr.Decode(&d)
		if hdr.Type == proto.OpEtcd {
			o.Etcd.Txns++
			if z > o.Etcd.Zxid {
				o.Etcd.Later++
			}
			o.Etcd.Last = z
		}
		return d.Err()
	})
}

// openEtcd reads the key space. It stores an error in Etcd.Err, because the rest of the data can
// still be used.
func (o *Offline) openEtcd(log *zap.Logger) {
	keys := replicastore.BadgerKeys(o.cfg.DataDir, mvcc.Options{}, log)
	isFenced, err := o.Etcd.read(keys)
	if !errors.Is(err, replicastore.ErrNoKeys) {
		o.Etcd.Dir, o.Etcd.Err, o.IsFenced = keys.Root(), err, isFenced
	}
}

func (oe *OfflineEtcd) read(keys *replicastore.Keys) (isFenced bool, _ error) {
	p, err := keys.OpenCurrent()
	if err != nil {
		return false, err
	}
	store := p.Store
	all, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
	if err != nil {
		return false, errors.Join(err, p.Close())
	}
	oe.Keys, oe.Leases, oe.Size = all.Count, int64(store.NumLeases()), store.Size()
	oe.Zxid, oe.Revision = store.Applied(), store.Revision()
	if record, ok := store.Auth(etcdauth.StateKey); ok {
		state, _ := etcdauth.DecodeState(record) // open has checked it
		oe.AuthRevision, oe.AuthEnabled = state.Revision, state.Enabled
	}
	store.AuthFrom(etcdauth.UserKey(""), func(key string, _ []byte) bool {
		isUser := strings.HasPrefix(key, etcdauth.UserKey(""))
		if isUser {
			oe.Users++
		}
		return isUser
	})
	isFenced = len(store.Alarms(pb.AlarmType_CORRUPT)) > 0
	return isFenced, p.Close()
}

// Zxid returns the zxid of the last transaction.
func (o *Offline) Zxid() proto.Zxid { return o.rep.Applied() }

// Origin identifies the history.
func (o *Offline) Origin() proto.Zxid { return o.rep.Tree().Origin() }

// Znodes returns the number of znodes.
func (o *Offline) Znodes() int { return o.rep.Tree().NodeCount() }

// Sessions returns the number of sessions.
func (o *Offline) Sessions() int { return o.rep.Sessions().Len() }

// Close releases the directory. Its owner gets the locks and the files that Badger has created.
func (o *Offline) Close() error {
	data, logs := VersionDir(o.cfg.DataDir), VersionDir(cmp.Or(o.cfg.DataLogDir, o.cfg.DataDir))
	return errors.Join(inheritOwner(data, data), inheritOwner(logs, logs), o.store.Close())
}

// WriteForZooKeeper creates the directory dir with everything that Apache ZooKeeper can use: a
// snapshot at the last zxid, myid and the epochs. It writes no logs, because they could contain
// etcd transactions. dir must not exist.
func (o *Offline) WriteForZooKeeper(dir string) (err error) {
	dir = filepath.Clean(dir)
	if _, err := os.Lstat(dir); err == nil {
		return fmt.Errorf("%s: %w; name a directory that does not exist", dir, fs.ErrExist)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	from, err := os.Stat(o.cfg.DataDir)
	if err != nil {
		return err
	}
	if err := vfs.CheckDir(filepath.Dir(dir)); err != nil {
		return err
	}
	// The directory gets its final name last, so that an incomplete one is never used.
	tmp, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir)+".*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, vfs.RemoveAll(tmp))
		}
	}()
	if err := vfs.Chmod(tmp, from.Mode().Perm()); err != nil {
		return err
	}
	if err := o.writeState(tmp); err != nil {
		return err
	}
	if err := o.copyID(tmp); err != nil {
		return err
	}
	if err := inheritOwner(tmp, o.cfg.DataDir); err != nil {
		return err
	}
	if err := vfs.Guarded.Rename(tmp, dir); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(dir))
}

func (o *Offline) writeState(dir string) (err error) {
	opt := StorageOptions(o.cfg, zap.NewNop())
	opt.DataDir, opt.LogDir, opt.NoSync, opt.AutoCreateDir = dir, dir, false, true
	opt.IsNew = true
	store, err := storage.Open(opt)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if o.epochs {
		err := errors.Join(store.SetAcceptedEpoch(o.accepted), store.SetCurrentEpoch(o.current))
		if err != nil {
			return err
		}
	}
	_, err = store.WriteSnapshot(o.rep.Image())
	return err
}

// copyID copies the file myid if it exists.
func (o *Offline) copyID(dir string) error {
	path := filepath.Join(o.cfg.DataDir, "myid")
	if err := vfs.CheckRead(path); err != nil {
		return err
	}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	f, err := vfs.OpenFile(filepath.Join(dir, "myid"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close(), vfs.OS.SyncDir(dir))
}
