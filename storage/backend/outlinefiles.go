package backend

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"strings"
)

// This file keeps the outlines of large values; see "Large values" in the documentation of the
// package. Only a salvage needs them. So they are not synced, and errors are ignored.

const outlineSuffix = ".outline"

func (f *valueFiles) outlinePath(l large) string {
	return strings.TrimSuffix(f.path(l), valueSuffix) + outlineSuffix
}

// outlineSum continues the checksum of the value, so the outline of another value does not fit.
func outlineSum(l large, outline []byte) uint32 { return crc32.Update(l.sum, castagnoli, outline) }

// ensureOutline writes the outline of a large value, if that is a put and has no valid outline.
func (f *valueFiles) ensureOutline(l large, key, value []byte) {
	if _, isPut := parseChangeID(key); !isPut || f.readOutline(l) != nil {
		return
	}
	outline := appendOutline(nil, value, len(value)/2)
	if len(outline) == 0 {
		return
	}
	contents := binary.BigEndian.AppendUint32(outline, outlineSum(l, outline))
	_ = os.WriteFile(f.outlinePath(l), contents, 0o640) //nolint:gosec // the mode of all data files
}

// readOutline returns nil if the outline is missing or damaged.
func (f *valueFiles) readOutline(l large) []byte {
	b, err := os.ReadFile(f.outlinePath(l))
	end := len(b) - crc32.Size
	if err != nil || end <= 0 || binary.BigEndian.Uint32(b[end:]) != outlineSum(l, b[:end]) {
		return nil
	}
	return b[:end]
}

func (f *valueFiles) removeOutline(l large) { _ = os.Remove(f.outlinePath(l)) }
