package quorum

import (
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
)

// Set is a set of servers in ascending order of ids. The zero value is empty. Copies of a Set share
// memory, so clone a Set before you change a copy of it.
type Set struct {
	ids []proto.ServerID
}

// NewSet returns the set of ids. They can be in any order and contain duplicates.
func NewSet(ids ...proto.ServerID) Set {
	s := Set{slices.Clone(ids)}
	slices.Sort(s.ids)
	s.ids = slices.Compact(s.ids)
	return s
}

// Add adds id and reports whether it was missing.
func (s *Set) Add(id proto.ServerID) bool {
	at, found := slices.BinarySearch(s.ids, id)
	if !found {
		s.ids = slices.Insert(s.ids, at, id)
	}
	return !found
}

// Remove removes id and reports whether s contained it.
func (s *Set) Remove(id proto.ServerID) bool {
	at, found := slices.BinarySearch(s.ids, id)
	if found {
		s.ids = slices.Delete(s.ids, at, at+1)
	}
	return found
}

// Clear empties s but keeps its memory.
func (s *Set) Clear() { s.ids = s.ids[:0] }

// Has reports whether s contains id.
func (s Set) Has(id proto.ServerID) bool {
	_, found := slices.BinarySearch(s.ids, id)
	return found
}

// Len returns the number of servers in s.
func (s Set) Len() int { return len(s.ids) }

// IDs returns the ids in ascending order. The caller must not modify the slice, and it is valid
// only until s changes.
func (s Set) IDs() []proto.ServerID { return s.ids }

// Clone returns a copy of s that shares no memory with it.
func (s Set) Clone() Set { return Set{slices.Clone(s.ids)} }

// Equal reports whether s and o contain the same servers.
func (s Set) Equal(o Set) bool { return slices.Equal(s.ids, o.ids) }

// Union returns the servers that are in s or o.
func (s Set) Union(o Set) Set {
	u := s.Clone()
	for _, id := range o.ids {
		u.Add(id)
	}
	return u
}

// Minus returns the servers that are in s, but not in o.
func (s Set) Minus(o Set) Set { return Set{slices.DeleteFunc(slices.Clone(s.ids), o.Has)} }

// Intersect returns the servers that are in both s and o.
func (s Set) Intersect(o Set) Set { return s.Minus(s.Minus(o)) }

// IsSubsetOf reports whether all servers of s are in o.
func (s Set) IsSubsetOf(o Set) bool {
	return !slices.ContainsFunc(s.ids, func(id proto.ServerID) bool { return !o.Has(id) })
}

// String returns the ids in the form "1,2,3".
func (s Set) String() string {
	var b strings.Builder
	for i, id := range s.ids {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(strconv.FormatInt(int64(id), 10))
	}
	return b.String()
}

// FormatIDs returns the ids separated by spaces.
func FormatIDs(ids ...proto.ServerID) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.FormatInt(int64(id), 10)
	}
	return strings.Join(words, " ")
}

// ParseIDs reads the format of [FormatIDs]. The result is empty if the text has another format.
func ParseIDs(text string) (ids Set) {
	for word := range strings.FieldsSeq(text) {
		id, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return Set{}
		}
		ids.Add(proto.ServerID(id))
	}
	return ids
}
