package replicastore

import "zebu/mvcc"

// openReporting is [mvcc.Open], and calls progress, which may be nil, for each record that is read.
func openReporting(s mvcc.Storage, o mvcc.Options, progress func()) (*mvcc.Store, error) {
	if progress == nil {
		return mvcc.Open(s, o)
	}
	r := &reportingStorage{s, progress}
	defer func() { r.progress = nil }() // the Store keeps r
	return mvcc.Open(r, o)
}

type reportingStorage struct {
	mvcc.Storage
	progress func()
}

// View implements [mvcc.Storage].
func (s *reportingStorage) View() mvcc.View {
	if s.progress == nil {
		return s.Storage.View()
	}
	return reportingView{s.Storage.View(), s.progress}
}

type reportingView struct {
	mvcc.View
	progress func()
}

// ScanOutlines implements [mvcc.View].
func (v reportingView) ScanOutlines(from, to []byte, visit func([]byte, mvcc.Outline) error) error {
	return v.View.ScanOutlines(from, to, func(key []byte, o mvcc.Outline) error {
		v.progress()
		return visit(key, o)
	})
}

// Scan implements [mvcc.View].
func (v reportingView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	return v.View.Scan(from, to, func(key, value []byte) error {
		v.progress()
		return visit(key, value)
	})
}
