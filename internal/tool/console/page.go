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

func (s *pageBuilder[T]) add(v T) {
	if s.truncated && s.compare(v, s.items[pageSize]) >= 0 {
		return
	}
	s.items = append(s.items, v)
	if len(s.items) == 2*pageSize {
		slices.SortFunc(s.items, s.compare)
		s.items, s.truncated = s.items[:pageSize+1], true
	}
}

func (s *pageBuilder[T]) page() page[T] {
	slices.SortFunc(s.items, s.compare)
	return firstPage(s.items)
}
