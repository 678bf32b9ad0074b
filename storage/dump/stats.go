package dump

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
	"zebu/znode"
)

// SnapshotStats prints how many nodes and bytes each snapshot has.
func SnapshotStats(w io.Writer, files []string, asJSON bool) error {
	for i, name := range storage.SortByZxid(files) {
		s := snapshotStats{Top: map[string]*topStats{}}
		if len(files) > 1 {
			s.File = name
		}
		_, err := readSnapshot(name, &s)
		switch {
		case err != nil:
		case asJSON:
			err = json.NewEncoder(w).Encode(&s)
		default:
			err = s.print(w, i == 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// snapshotStats counts the content of a snapshot. Top has the subtrees of the root's children, with
// the bytes of paths and data.
type snapshotStats struct {
	storage.NopBuilder
	File        string               `json:"file,omitempty"` // set if there are several snapshots
	Nodes       int                  `json:"nodes"`
	DataBytes   int64                `json:"dataBytes"`
	PathBytes   int64                `json:"pathBytes"`
	Ephemerals  int                  `json:"ephemerals"`
	Containers  int                  `json:"containers"`
	TTLs        int                  `json:"ttlNodes"`
	Sessions    int                  `json:"sessions"`
	ACLs        int                  `json:"acls"`
	Depth       int                  `json:"depth"`
	Largest     string               `json:"largest"`
	LargestSize int                  `json:"largestSize"`
	Top         map[string]*topStats `json:"top"`
}

type topStats struct {
	Nodes int   `json:"nodes"`
	Bytes int64 `json:"bytes"`
}

// AddSession implements [storage.Builder].
func (s *snapshotStats) AddSession(proto.SessionID, int32) error { s.Sessions++; return nil }

// AddACL implements [storage.Builder].
func (s *snapshotStats) AddACL(int64, []proto.ACL) error { s.ACLs++; return nil }

// AddNode implements [storage.Builder].
func (s *snapshotStats) AddNode(path string, data []byte, _ int64, st *proto.StatPersisted) error {
	s.Nodes++
	s.DataBytes += int64(len(data))
	s.PathBytes += int64(len(path))
	s.Depth = max(s.Depth, strings.Count(path, "/"))
	if len(data) > s.LargestSize || s.Largest == "" {
		s.Largest, s.LargestSize = strings.Clone(cmp.Or(path, "/")), len(data)
	}
	switch o := st.EphemeralOwner; {
	case o == 0:
	case o == proto.ContainerOwner:
		s.Containers++
	case znode.EncodesTTL(o):
		s.TTLs++
	default:
		s.Ephemerals++
	}
	if path == "" {
		return nil
	}
	name := path
	if i := strings.IndexByte(path[1:], '/'); i >= 0 {
		name = path[:i+1]
	}
	t := s.Top[name]
	if t == nil {
		t = &topStats{}
		s.Top[strings.Clone(name)] = t
	}
	t.Nodes++
	t.Bytes += int64(len(path) + len(data))
	return nil
}

func (s *snapshotStats) print(w io.Writer, first bool) error {
	var b strings.Builder
	if !first {
		b.WriteByte('\n')
	}
	if s.File != "" {
		fmt.Fprintf(&b, "%s\n", ui.Word(s.File))
	}
	fmt.Fprintf(&b, "nodes       %d, at most %d deep\n", s.Nodes, s.Depth)
	fmt.Fprintf(&b, "bytes       %d of data, %d of paths\n", s.DataBytes, s.PathBytes)
	fmt.Fprintf(&b, "ephemerals  %d\n", s.Ephemerals)
	fmt.Fprintf(&b, "containers  %d\n", s.Containers)
	fmt.Fprintf(&b, "TTL nodes   %d\n", s.TTLs)
	fmt.Fprintf(&b, "sessions    %d\n", s.Sessions)
	fmt.Fprintf(&b, "ACLs        %d\n", s.ACLs)
	fmt.Fprintf(&b, "largest     %s with %d bytes\n", ui.Word(s.Largest), s.LargestSize)
	if len(s.Top) > 0 {
		fmt.Fprintf(&b, "\n%12s %14s  below\n", "nodes", "bytes")
	}
	names := slices.SortedFunc(maps.Keys(s.Top), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.Top[b].Bytes, s.Top[a].Bytes), cmp.Compare(a, b))
	})
	for _, n := range names {
		fmt.Fprintf(&b, "%12d %14d  %s\n", s.Top[n].Nodes, s.Top[n].Bytes, ui.Word(n))
	}
	_, err := io.WriteString(w, b.String())
	return err
}
