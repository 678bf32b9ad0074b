package env

import (
	"cmp"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/storage/datadir"
)

// quotaTolerance is by how much a file system's count of bytes may differ from this server's.
const quotaTolerance = 16 << 20

// Disk has the reserve and the quota of one directory.
//
// The free space does not show a user's quota or a Btrfs qgroup. Only a failed write does: the
// limit is then between what the server uses, and that plus the size of the write. The estimate is
// the middle. It ends when the server uses more than the upper bound, and it is not stored.
//
// Any goroutine may use it.
type Disk struct {
	Dir     string
	Reserve vfs.Reserve // space for the next start, and in dataDir for the next snapshot

	log *zap.Logger

	mu       sync.Mutex // held while the files are counted
	estimate int64
	bound    int64        // 0 while no quota is known
	left     atomic.Int64 // the last result of MeasureQuota
}

// newDisks returns the disks of dataDir and dataLogDir.
func newDisks(cfg *conf.Config, log *zap.Logger) (data, logs *Disk) {
	if cfg == nil {
		data = newDisk("", log)
		return data, data
	}
	data = newDisk(datadir.VersionDir(cfg.DataDir), log)
	logs = newDisk(datadir.VersionDir(cmp.Or(cfg.DataLogDir, cfg.DataDir)), log)
	if logs.Dir == data.Dir {
		return data, data
	}
	return data, logs
}

func newDisk(dir string, log *zap.Logger) *Disk {
	d := &Disk{Dir: dir, log: log}
	d.left.Store(-1)
	return d
}

// NoteFailure takes the result of an attempt to use size more bytes. It ignores all but a lack of
// space that the file system does not show.
func (d *Disk) NoteFailure(err error, size int64) {
	if !vfs.IsDiskFull(err) || vfs.FreeBytes(d.Dir) < size+quotaTolerance {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	used := d.used()
	if d.bound == 0 {
		d.log.Warn("a write failed although the disk shows free space: assuming a quota",
			zap.String("dir", d.Dir), zap.Int64("usedBytes", used), zap.Error(err))
	}
	d.estimate, d.bound = used+size/2, used+size+quotaTolerance
	d.left.Store(size / 2)
}

// MeasureQuota returns about how many bytes the quota leaves, or -1 if none is known.
func (d *Disk) MeasureQuota() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bound == 0 {
		return -1
	}
	if used := d.used(); used <= d.bound {
		d.left.Store(max(0, d.estimate-used))
	} else {
		d.log.Info("the files have outgrown the assumed quota", zap.String("dir", d.Dir))
		d.bound = 0
		d.left.Store(-1)
	}
	return d.left.Load()
}

// QuotaLeft returns the last result of MeasureQuota. It does not wait for the disk.
func (d *Disk) QuotaLeft() int64 { return d.left.Load() }

func (d *Disk) used() int64 { return vfs.DiskUsage(d.Dir) + d.Reserve.Size() }

// Probe finds a quota that leaves fewer than size bytes, by trying to reserve them. If they fit,
// the reserve keeps them. Otherwise it is empty afterwards. Other writes may fail meanwhile.
func (d *Disk) Probe(size int64) error {
	err := d.Reserve.Resize(d.Dir, size)
	if !vfs.IsDiskFull(err) {
		return err
	}
	step := size
	for step > 1<<20 {
		step /= 2
		_ = d.Reserve.Resize(d.Dir, d.Reserve.Size()+step) // it stays as it is if that is too much
	}
	d.NoteFailure(err, step)
	d.Reserve.Release()
	return nil
}
