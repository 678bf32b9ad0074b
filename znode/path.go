package znode

import (
	"strings"
	"unicode/utf8"

	"zebu/proto"
)

// ValidatePath reports whether path is a valid path of a node (docs/protocol/client.md#paths).
func ValidatePath(path string) bool {
	if path == "" || path[0] != '/' {
		return false
	}
	if path == "/" {
		return true
	}
	start := 1 // start of the component
	for i := 1; i < len(path); {
		c := path[i]
		switch {
		case c == '/':
			if !validComponent(path[start:i]) {
				return false
			}
			start = i + 1
		case c < 0x20 || c == 0x7f:
			return false
		case c >= utf8.RuneSelf:
			r, n := utf8.DecodeRuneInString(path[i:])
			// DecodeRuneInString returns U+FFFD for invalid UTF-8, which the last range contains.
			if r <= 0x9f || (r >= 0xd800 && r <= 0xf8ff) || r >= 0xfff0 {
				return false
			}
			i += n
			continue
		}
		i++
	}
	return validComponent(path[start:])
}

func validComponent(c string) bool { return c != "" && c != "." && c != ".." }

// split splits path at its last slash. The path must contain one.
func split(path string) (parent, name string) {
	i := strings.LastIndexByte(path, '/')
	return path[:i], path[i+1:]
}

// canSplit reports whether split can split path into a parent's path and a name. It rejects
// "//name", because the parent path of the root's children is "", not "/".
func canSplit(path string) bool {
	i := strings.LastIndexByte(path, '/')
	return i >= 0 && i < len(path)-1 && path[:i] != "/"
}

// watchPath returns the path under which watches know a node: "/" for the root.
func watchPath(path string) string {
	if path == "" {
		return "/"
	}
	return path
}

// isReserved reports whether path is a reserved node, which must not be deleted.
func isReserved(path string) bool {
	return path == "/" || path == proto.SystemPath || path == proto.QuotaPath ||
		path == proto.ConfigPath
}

// isSystemPath reports whether the node at path is left out of the digest: all nodes below
// /zookeeper are.
func isSystemPath(path string) bool {
	const n = len(proto.SystemPath)
	return len(path) > n && path[:n] == proto.SystemPath && path[n] == '/'
}

// pathLen returns the length of a path in UTF-16 units, which ZooKeeper adds to the data size. A
// valid path has no characters that need two units.
func pathLen(path string) int64 { return int64(utf8.RuneCountInString(path)) }
