package backend

// SpareRoom is the former name of [SpareSpace].
//
// Deprecated: use [SpareSpace].
const SpareRoom = SpareSpace

// AmpleRoom is the former name of [AmpleSpace].
//
// Deprecated: use [AmpleSpace].
const AmpleRoom = AmpleSpace

// RoomError is the former name of [SpaceError].
//
// Deprecated: use [SpaceError].
type RoomError = SpaceError

// CheckRoom is the former name of [Backend.CheckSpace].
//
// Deprecated: use [Backend.CheckSpace].
func (b *Backend) CheckRoom(besides int64) error { return b.CheckSpace(besides) }
