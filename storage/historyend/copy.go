package historyend

import (
	"sync"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// markCopy is the file copy.historyEnd. The goroutine that appends to the log writes it for each
// new log, and another one raises and syncs it.
type markCopy struct {
	fs   vfs.FS
	path string

	mu       sync.Mutex // not held during a sync in the background, so that no batch waits for one
	f        vfs.File   // nil until the file has been created by this process
	mark     Mark       // the last one that was written
	mustSync bool       // a log has begun since the last sync
}

// set changes the file durably.
func (c *markCopy) set(m Mark) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.f == nil {
		c.f, err = create(c.fs, c.path, m)
	} else if _, err = c.f.WriteAt(m.Append(nil), 0); err == nil {
		err = c.f.Sync()
	}
	if err == nil {
		c.mark, c.mustSync = m, false
	}
	return err
}

func (c *markCopy) current() Mark {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mark
}

// raise writes z to the copy of an open log, unless that has a higher zxid. It does not sync.
func (c *markCopy) raise(z proto.Zxid, beginsLog bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mark.State != Open || z <= c.mark.Zxid {
		return nil
	}
	c.mark.Zxid, c.mustSync = z, c.mustSync || beginsLog
	_, err := c.f.WriteAt(c.mark.Append(nil), 0)
	return err
}

// syncNewLog makes the copy durable if a log has begun. It must not overlap with close.
func (c *markCopy) syncNewLog() error {
	c.mu.Lock()
	f, mustSync := c.f, c.mustSync
	c.mustSync = false
	c.mu.Unlock()
	if !mustSync {
		return nil
	}
	return f.Sync()
}

func (c *markCopy) close() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.f != nil {
		err = c.f.Close()
	}
	c.f, c.mark, c.mustSync = nil, Mark{}, false
	return err
}
