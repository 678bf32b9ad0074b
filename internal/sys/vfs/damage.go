package vfs

// MakeUnreadable makes all reads of a file fail, under whatever name, until it is created anew.
// It returns false if there is no such file.
func (c *Crashing) MakeUnreadable(name string) bool {
	i := c.lookup(name)
	if i != nil {
		i.unreadable = true
	}
	return i != nil
}
