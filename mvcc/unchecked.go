package mvcc

// UncheckedView makes a [View] of records that have no check for losses, such as those in memory.
// A wrapper of another View embeds that View instead, and so keeps its check.
type UncheckedView struct{ Records }

// GetMany implements [View].
func (v UncheckedView) GetMany(keys [][]byte, use func(i int, value []byte) error) error {
	var i int
	useOne := func(value []byte) error { return use(i, value) }
	for i = range keys {
		if _, err := v.Get(keys[i], useOne); err != nil {
			return err
		}
	}
	return nil
}

// ScanOutlines implements [View].
func (v UncheckedView) ScanOutlines(from, to []byte, visit func([]byte, Outline) error) error {
	return v.Scan(from, to, func(key, value []byte) error {
		return visit(key, OutlineOf(key, value))
	})
}

// ScanAll implements [View].
func (v UncheckedView) ScanAll(visit func(key, value []byte) error) error {
	from, to := AllKeys()
	return v.Scan(from, to, visit)
}

// ReportLoss implements [View].
func (UncheckedView) ReportLoss(error) {}

// LimitReads implements [View].
func (UncheckedView) LimitReads(<-chan struct{}) {}
