package mvcc

// Counts says what a Store has done since it was opened. Reads outside of writes are not included.
type Counts struct {
	Puts, PutBytes int64 // PutBytes counts keys and values
	Deletes        int64 // deletions of ranges, and of the keys of leases
	Ranges, Txns   int64
	Compacted      int64 // records that compactions have deleted
}

// Counts returns the counts.
func (s *Store) Counts() Counts { return s.counts }

// NumKeys returns how many keys exist at the current revision.
func (s *Store) NumKeys() int64 { return s.index.keys.root.live }
