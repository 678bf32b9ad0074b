package console

import (
	"encoding/json"
	"slices"
)

// page is the beginning of a list.
type page[T any] struct {
	Items []T  `json:"items"`
	More  bool `json:"more"`
}

// fitting returns how many of the first values fit on a page. A name can be as large as a request.
func fitting[T any](all []T, size func(T) int) (n int) {
	for used := 0; n < min(len(all), pageSize) && used < pageBytes; n++ {
		used += size(all[n])
	}
	return n
}

func firstPage[T any](all []T) page[T] {
	n := fitting(all, func(v T) int {
		text, _ := json.Marshal(v) // an error shows when the page is sent
		return len(text)
	})
	return page[T]{append([]T{}, all[:n]...), len(all) > n}
}

// fetchPage returns enough values for a page from a source that has no limit in bytes.
func fetchPage[T any](fetch func(limit int) []T, size func(T) int) []T {
	for limit := 4; ; limit = min(2*limit, pageSize+1) {
		if all := fetch(limit); fitting(all, size) < limit {
			return all
		}
	}
}

// pageBuilder takes values in any order, and returns the first page of the sorted list. It needs
// memory for only two pages.
type pageBuilder[T any] struct {
	compare func(a, b T) int
	size    func(T) int
	items   []T
	added   int // bytes since items was last sorted
	end     int // if not 0, items[end] and all greater values are not on the page
}

// wants reports whether a value may be on the page.
func (b *pageBuilder[T]) wants(v T) bool { return b.end == 0 || b.compare(v, b.items[b.end]) < 0 }

func (b *pageBuilder[T]) add(v T) {
	if !b.wants(v) {
		return
	}
	b.items, b.added = append(b.items, v), b.added+b.size(v)
	if len(b.items) < 2*pageSize && b.added < pageBytes {
		return
	}
	slices.SortFunc(b.items, b.compare)
	b.added = 0
	if n := fitting(b.items, b.size); n < len(b.items) {
		b.items, b.end = slices.Delete(b.items, n+1, len(b.items)), n
	}
}

func (b *pageBuilder[T]) page() page[T] {
	slices.SortFunc(b.items, b.compare)
	n := fitting(b.items, b.size)
	return page[T]{append([]T{}, b.items[:n]...), len(b.items) > n}
}
