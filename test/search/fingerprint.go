package search

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"
	"unsafe"

	"zebu/watch"
	"zebu/znode"
)

// fingerprint identifies a value by everything that can be reached from it.
type fingerprint [sha256.Size]byte

// fingerprinter encodes values by reflection, so it needs no change when a core gets a new field.
// It leaves out addresses, the spare capacity of slices and the order of maps. It also leaves out
// adviceType, on which no step depends.
type fingerprinter struct {
	buf  []byte
	seen []pointer
}

// pointer has a type, because a struct and its first field have the same address.
type pointer struct {
	address unsafe.Pointer
	to      reflect.Type
}

// The tree and the watches have hash tables with random seeds, so equal ones differ in memory.
var (
	treeType    = reflect.TypeFor[*znode.Tree]()
	watchesType = reflect.TypeFor[*watch.Registry]()
	seedType    = reflect.TypeFor[maphash.Seed]()
)

// The fingerprint recognises these unexported types by name. A test checks that they exist.
const (
	adviceType       = "lastNotifications" // of package eligibility; only for the operator's advice
	plannerTableType = "recordTable"       // of package znode
	plannerEntryType = "record"            // of package znode
)

// dependsOnSeed reports whether a field belongs to the planner's hash table. The planner also has
// the same records in the order of their zxids.
func dependsOnSeed(t reflect.Type, field int) bool {
	switch t.Name() {
	case plannerTableType:
		return true
	case plannerEntryType:
		name := t.Field(field).Name
		return name == "hash" || name == "chain"
	}
	return false
}

func (f *fingerprinter) of(value any) fingerprint {
	f.buf, f.seen = f.buf[:0], f.seen[:0]
	f.value(reflect.ValueOf(value))
	return sha256.Sum256(f.buf)
}

func (f *fingerprinter) number(n uint64) { f.buf = binary.AppendUvarint(f.buf, n) }

func (f *fingerprinter) text(s string) {
	f.number(uint64(len(s)))
	f.buf = append(f.buf, s...)
}

func (f *fingerprinter) value(v reflect.Value) {
	// A nil slice or map equals an empty one, so a queue that was used equals a new one.
	kind := v.Kind()
	isEmpty := (kind == reflect.Slice || kind == reflect.Map) && v.Len() == 0
	if isEmpty || v.Type().Name() == adviceType || (kind != reflect.Struct && v.IsZero()) {
		f.number(0)
		return
	}
	f.number(1)
	switch {
	case kind == reflect.Bool:
	case v.CanInt():
		f.number(uint64(v.Int()))
	case v.CanUint():
		f.number(v.Uint())
	case kind == reflect.String:
		f.text(v.String())
	case kind == reflect.Slice || kind == reflect.Array:
		f.elements(v)
	case kind == reflect.Map:
		f.entries(v)
	case kind == reflect.Pointer:
		f.pointer(v)
	case kind == reflect.Interface:
		f.text(v.Elem().Type().String())
		f.value(v.Elem())
	case kind == reflect.Struct && v.Type() != seedType:
		for i := range v.NumField() {
			if !dependsOnSeed(v.Type(), i) {
				f.value(v.Field(i))
			}
		}
	case v.CanFloat():
		f.text(fmt.Sprint(v.Float()))
	default:
		panic(fmt.Sprintf("search: a %v has no fingerprint", v.Type()))
	}
}

func (f *fingerprinter) elements(v reflect.Value) {
	f.number(uint64(v.Len()))
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
		f.buf = append(f.buf, v.Bytes()...)
		return
	}
	// Rings are mostly empty, and IsZero is faster than a walk. So elements are written with their
	// position, and those that are zero are left out.
	for i := range v.Len() {
		if e := v.Index(i); !e.IsZero() {
			f.number(uint64(i + 1))
			f.value(e)
		}
	}
	f.number(0)
}

// entries writes a map in the order of its encoded keys.
func (f *fingerprinter) entries(v reflect.Value) {
	type entry struct {
		key   []byte
		value reflect.Value
	}
	entries := make([]entry, 0, v.Len())
	for key, value := range v.Seq2() {
		var k fingerprinter
		k.value(key)
		entries = append(entries, entry{k.buf, value})
	}
	slices.SortFunc(entries, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
	f.number(uint64(len(entries)))
	for _, e := range entries {
		f.buf = append(f.buf, e.key...)
		f.value(e.value)
	}
}

// pointer writes the target the first time, and after that its number. So cycles end, and one
// shared value differs from two equal ones.
func (f *fingerprinter) pointer(v reflect.Value) {
	p := pointer{v.UnsafePointer(), v.Type()}
	at := slices.Index(f.seen, p)
	f.number(uint64(at + 1))
	if at >= 0 {
		return
	}
	f.seen = append(f.seen, p)
	switch p.to {
	case watchesType: // the search sets no watches
	case treeType:
		tree := (*znode.Tree)(p.address)
		digest, _ := tree.Digest()
		f.number(digest)
		f.number(uint64(tree.LastZxid()))
		f.number(uint64(tree.Origin()))
		f.text(configText(tree)) // the digest does not cover it
	default:
		f.value(v.Elem())
	}
}
