package timetravel

import (
	"strings"
	"time"

	"zebu/internal/text/userinput"
)

// Selection selects paths of znodes or etcd keys, and a range of time.
type Selection struct {
	// Path is a path or a key. If it ends with "*", it stands for all that begin with the text
	// before that. "" selects all.
	Path string
	// Literal makes a "*" at the end of Path a part of the name.
	Literal bool
	// Below adds all that begin with Path and a slash. Path may end with that slash.
	Below bool
	// Chroot is the znode to which Path is relative, or "". It does not apply to etcd keys.
	Chroot string
	// Since and Until are the first and the last time. The zero value sets no limit.
	Since, Until time.Time
}

// ForZnodes returns the selection with the whole path, spelled as znodes are. For etcd, the path
// counts as it is, because "a", "/a" and "/a/" are different keys.
func (s Selection) ForZnodes() Selection {
	if s.Path != "" {
		s.Path, s.Chroot = userinput.Path(s.Chroot+userinput.Path(s.Path)), ""
	}
	return s
}

// Range is the names from Key up to, but without, End. It has no end if End is "".
type Range struct{ Key, End string }

// EtcdRange returns the range of a key and a range end of the etcd API.
func EtcdRange(key, end string) Range {
	switch end {
	case "":
		return Range{key, key + "\x00"}
	case "\x00":
		return Range{key, ""}
	}
	return Range{key, end}
}

// Has reports whether a name is in the range.
func (r Range) Has(name string) bool { return r.Key <= name && (r.End == "" || name < r.End) }

func prefixRange(prefix string) Range {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return Range{prefix, prefix[:i] + string([]byte{prefix[i] + 1})}
		}
	}
	return Range{prefix, ""}
}

// Names is a set of paths or keys. Its ranges are sorted and do not overlap.
type Names []Range

// Names returns the selected paths and keys.
func (s Selection) Names() Names {
	prefix, star := strings.CutSuffix(s.Path, "*")
	switch {
	case star && !s.Literal:
		return Names{prefixRange(prefix)}
	case s.Path == "", s.Below && strings.HasSuffix(s.Path, "/"):
		return Names{prefixRange(s.Path)}
	case s.Below:
		return Names{EtcdRange(s.Path, ""), prefixRange(s.Path + "/")}
	}
	return Names{EtcdRange(s.Path, "")}
}

// Has reports whether a name is in the set.
func (n Names) Has(name string) bool {
	for _, r := range n {
		if r.Has(name) {
			return true
		}
	}
	return false
}

// Overlaps reports whether a range has a name of the set.
func (n Names) Overlaps(other Range) bool {
	for _, r := range n {
		if first := max(r.Key, other.Key); r.Has(first) && other.Has(first) {
			return true
		}
	}
	return false
}

// HasTime reports whether a time is selected.
func (s Selection) HasTime(t time.Time) bool {
	return !t.Before(s.Since) && (s.Until.IsZero() || !t.After(s.Until))
}
