package storage

import "zebu/proto"

// Replacing is the former name of [Store.BeginReplace].
//
// Deprecated: use [Store.BeginReplace].
func (s *Store) Replacing(z proto.Zxid) error { return s.BeginReplace(z) }

// SetAside is the former name of [Store.EndReplace].
//
// Deprecated: use [Store.EndReplace].
func (s *Store) SetAside(z proto.Zxid) error { return s.EndReplace(z) }

// ErrNoPoint is the former name of [ErrCannotTruncate].
//
// Deprecated: use [ErrCannotTruncate].
var ErrNoPoint = ErrCannotTruncate
