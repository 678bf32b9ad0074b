package vfs

import "slices"

// MakeUnreadable makes all reads of a file fail, under whatever name, until it is created anew.
// It returns false if there is no such file.
func (c *Crashing) MakeUnreadable(name string) bool {
	i := c.lookup(name)
	if i != nil {
		i.unreadable = true
	}
	return i != nil
}

// Contents returns a copy of the bytes of a file, or nil if there is no such file.
func (c *Crashing) Contents(name string) []byte {
	if i := c.lookup(name); i != nil {
		return slices.Clone(i.data)
	}
	return nil
}

// SetContents replaces the bytes of a file, if it exists. No crash undoes that.
func (c *Crashing) SetContents(name string, data []byte) {
	if i := c.lookup(name); i != nil {
		*i = crashInode{data: slices.Clone(data)}
	}
}

// Durable returns the bytes that a file had at its last sync, or nil if there is no such file.
func (c *Crashing) Durable(name string) []byte {
	i := c.lookup(name)
	if i == nil {
		return nil
	}
	if i.disk != nil {
		return slices.Clone(i.disk)
	}
	synced := crashInode{data: slices.Clone(i.data), changes: i.changes}
	synced.undo()
	return synced.data
}
