package mvcc

import "zebu/proto"

// Admit is the former name of [Store.CheckQuota].
//
// Deprecated: use [Store.CheckQuota].
func (s *Store) Admit(request Message) error { return s.CheckQuota(request) }

// NewOwnRecord is the former name of [NewInternalRecord].
//
// Deprecated: use [NewInternalRecord].
func NewOwnRecord(request Message, e proto.Epoch) Record { return NewInternalRecord(request, e) }

// Own is the former name of [Record.IsInternal].
//
// Deprecated: use [Record.IsInternal].
func (r Record) Own() bool { return r.IsInternal() }

// Leftovers is the former name of [PartialBatchKeys].
//
// Deprecated: use [PartialBatchKeys].
func Leftovers(m Meta) (from, to []byte) { return PartialBatchKeys(m) }

// Untaken is the former name of [Store.BatchSize].
//
// Deprecated: use [Store.BatchSize].
func (s *Store) Untaken() (n, bytes int) { return s.BatchSize() }

// ErrForeign is the former name of [ErrMixedEnsemble].
//
// Deprecated: use [ErrMixedEnsemble].
var ErrForeign = ErrMixedEnsemble

// TakeMark is the former name of [Store.ForceTake].
//
// Deprecated: use [Store.ForceTake].
func (s *Store) TakeMark() *Batch { return s.ForceTake() }

// Unchecked is the former name of [HasCheckpoint].
//
// Deprecated: use [HasCheckpoint].
const Unchecked = HasCheckpoint

// Filler is the former name of [Importer].
//
// Deprecated: use [Importer].
type Filler = Importer

// NewFiller is the former name of [NewImporter].
//
// Deprecated: use [NewImporter].
func NewFiller(commit func(*Batch) error) *Importer { return NewImporter(commit) }

// Delivery is the former name of [WatchResponse].
//
// Deprecated: use [WatchResponse].
type Delivery = WatchResponse

// ApplyAndDefer is [Store.Apply]. The response is complete, so the function is never called.
//
// Deprecated: use [Store.StartApply] or [Store.Replay].
func (s *Store) ApplyAndDefer(
	z proto.Zxid, record []byte, _ func(read func() error),
) (Result, error) {
	return s.Apply(z, record)
}
