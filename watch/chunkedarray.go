package watch

const (
	chunkBits = 10
	chunkSize = 1 << chunkBits
)

// chunkedArray is a growing array. It consists of chunks that never move, so growing allocates one
// chunk and copies nothing. extend never returns index 0, so that links can use it for "none".
type chunkedArray[T any] struct {
	chunks []*[chunkSize]T
	used   uint32 // highest index that extend has returned
}

// at returns the element at an index for which [chunkedArray.extend] or [chunkedArray.allocate] has
// allocated a chunk.
func (a *chunkedArray[T]) at(i uint32) *T { return &a.chunks[i>>chunkBits][i&(chunkSize-1)] }

// extend returns the next unused index.
func (a *chunkedArray[T]) extend() uint32 {
	a.used++
	a.allocate(a.used)
	return a.used
}

// allocate allocates the chunk of index i if it does not exist yet.
func (a *chunkedArray[T]) allocate(i uint32) {
	for int(i>>chunkBits) >= len(a.chunks) {
		a.chunks = append(a.chunks, nil)
	}
	if a.chunks[i>>chunkBits] == nil {
		a.chunks[i>>chunkBits] = new([chunkSize]T)
	}
}
