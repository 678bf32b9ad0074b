package console

import "slices"

// page is the beginning of a list.
type page[T any] struct {
	Items []T  `json:"items"`
	More  bool `json:"more"`
}

func firstPage[T any](all []T) page[T] {
	return page[T]{append([]T{}, all[:min(len(all), pageSize)]...), len(all) > pageSize}
}

// pageBuilder takes values in any order, and returns the first page of the sorted list. It needs
// memory for only two pages.
type pageBuilder[T any] struct {
	compare   func(a, b T) int
	items     []T
	truncated bool // items[pageSize] and all greater values are not on the page
}

func (b *pageBuilder[T]) add(v T) {
	if b.truncated && b.compare(v, b.items[pageSize]) >= 0 {
		return
	}
	b.items = append(b.items, v)
	if len(b.items) == 2*pageSize {
		slices.SortFunc(b.items, b.compare)
		b.items, b.truncated = b.items[:pageSize+1], true
	}
}

func (b *pageBuilder[T]) page() page[T] {
	slices.SortFunc(b.items, b.compare)
	return firstPage(b.items)
}
