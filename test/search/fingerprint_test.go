package search

import (
	"hash/maphash"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/replica"
)

type sample struct {
	n     int
	ring  [4]int16
	lists [][]byte
	table map[string]int
	next  *sample
	other *sample
	any   any
}

func TestFingerprintsOfEqualValues(t *testing.T) {
	build := func(keys ...string) *sample {
		s := &sample{table: map[string]int{}, lists: make([][]byte, 0, len(keys[0]))}
		for _, k := range keys {
			s.table[k] = len(k)
		}
		s.next = &sample{next: s}
		return s
	}
	var f fingerprinter
	if f.of(build("a", "bb", "ccc")) != f.of(build("ccc", "a", "bb")) {
		t.Error("addresses, capacities or the order of a map are in the fingerprint")
	}
}

func TestFingerprintsOfDifferentValues(t *testing.T) {
	shared := &sample{}
	values := []sample{
		{},
		{n: 1},
		{n: -1},
		{ring: [4]int16{1}},
		{ring: [4]int16{0, 1}},
		{lists: [][]byte{nil}},
		{lists: [][]byte{{1}, {2, 3}}},
		{lists: [][]byte{{1, 2}, {3}}},
		{table: map[string]int{"a": 0}},
		{table: map[string]int{"a": 1, "b": 2}},
		{table: map[string]int{"a": 2, "b": 1}},
		{next: shared},
		{next: shared, other: shared},
		{next: shared, other: &sample{}},
		{any: 1},
		{any: int8(1)},
	}
	var f fingerprinter
	seen := map[fingerprint]int{}
	for i, v := range values {
		if earlier, ok := seen[f.of(v)]; ok {
			t.Errorf("values %d and %d have the same fingerprint", earlier, i)
		}
		seen[f.of(v)] = i
	}
}

// TestFingerprintRefuses checks that a core cannot get state that the fingerprint would miss.
func TestFingerprintRefuses(t *testing.T) {
	for _, v := range []any{func() {}, make(chan int), maphash.MakeSeed()} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("a %T has a fingerprint", v)
				}
			}()
			new(fingerprinter).of(sample{any: v})
		}()
	}
}

// TestSkippedTypesExist fails if a type is renamed that the fingerprint skips by its name. That
// would silently change which states count as equal.
func TestSkippedTypesExist(t *testing.T) {
	seen := map[reflect.Type]bool{}
	packages := map[string][]string{} // by the name of the type
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		packages[typ.Name()] = append(packages[typ.Name()], typ.PkgPath())
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			visit(typ.Elem())
		case reflect.Struct:
			for i := range typ.NumField() {
				visit(typ.Field(i).Type)
			}
		}
	}
	visit(reflect.TypeFor[replica.Member]())

	assert.Equal(t, []string{"zebu/replica/internal/eligibility"}, packages[adviceType])
	assert.Equal(t, []string{"zebu/znode"}, packages[plannerTableType])
	assert.Equal(t, []string{"zebu/znode"}, packages[plannerEntryType])
}
