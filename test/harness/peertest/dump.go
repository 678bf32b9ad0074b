package peertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"zebu/proto"
)

// DumpTree returns the data, stat and ACL of all nodes that the client may read, by path.
func DumpTree(w *RawClient) (map[string]string, error) {
	all := map[string]string{}
	todo := []string{"/"}
	for len(todo) > 0 {
		batch := todo[:min(len(todo), dumpBatch)]
		todo = todo[len(batch):]
		first := w.Xid + 1
		var frames []byte
		for _, path := range batch {
			read := &proto.PathWatchRequest{Path: path}
			frames = proto.AppendBuf(frames, EncodeRequest(w.Xid+1, proto.OpGetData, read))
			getACL := EncodeRequest(w.Xid+2, proto.OpGetACL, &proto.PathRequest{Path: path})
			frames = proto.AppendBuf(frames, getACL)
			frames = proto.AppendBuf(frames, EncodeRequest(w.Xid+3, proto.OpGetChildren, read))
			w.Xid += 3
		}
		if err := w.SendBytes(frames); err != nil {
			return nil, err
		}
		for i, path := range batch {
			text, children, err := readNode(w, first+3*int32(i))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			all[path] = text
			for _, c := range children {
				todo = append(todo, strings.TrimSuffix(path, "/")+"/"+c)
			}
		}
	}
	return all, nil
}

// dumpBatch is the number of nodes that DumpTree requests with one write.
const dumpBatch = 32

// readNode reads the replies to the three requests for a node. The first one has the given xid.
func readNode(w *RawClient, xid int32) (text string, names []string, err error) {
	var data proto.GetDataResponse
	var acl proto.GetACLResponse
	var children proto.StringsResponse
	for i, decode := range []func(*proto.Decoder){data.Decode, acl.Decode, children.Decode} {
		reply, err := w.await(xid + int32(i))
		if err != nil {
			return "", nil, err
		}
		if reply.Err != proto.OK {
			return "", nil, reply.Err
		}
		d := proto.NewDecoder(reply.Body)
		decode(&d)
		if d.Err() != nil {
			return "", nil, d.Err()
		}
	}
	text = fmt.Sprintf("%q null=%t %+v %v", data.Data, data.Data == nil, data.Stat, acl.ACL)
	return text, children.Strings, nil
}

// RequireSameTree compares two results of [DumpTree] and reports up to ten differences.
func RequireSameTree(t *testing.T, what string, want, got map[string]string) {
	t.Helper()
	paths := map[string]bool{}
	for p := range want {
		paths[p] = true
	}
	for p := range got {
		paths[p] = true
	}
	n := 0
	for _, p := range slices.Sorted(maps.Keys(paths)) {
		if want[p] == got[p] {
			continue
		}
		n++
		if n <= 10 {
			t.Errorf("%s: %s\n  was %s\n  is  %s", what, p, want[p], got[p])
		}
	}
	if n > 0 {
		t.Fatalf("%s: %d of %d nodes differ", what, n, len(paths))
	}
}
