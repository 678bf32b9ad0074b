package znode

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// benchTree returns a tree of n nodes with 100 bytes each. Each parent has 100 children:
// /p000000/c00.
func benchTree(tb testing.TB, n int) (*Tree, []string) {
	l := NewLoader(Options{})
	st := proto.StatPersisted{}
	data := make([]byte, 100)
	paths := make([]string, 0, n)
	add := func(p string) {
		require.NoError(tb, l.AddNode(p, data, -1, &st))
		paths = append(paths, p)
	}
	require.NoError(tb, l.AddNode("", []byte{}, -1, &st))
	for i := 0; len(paths) < n; i++ {
		p := fmt.Sprintf("/p%06d", i)
		add(p)
		for j := 0; j < 99 && len(paths) < n; j++ {
			add(fmt.Sprintf("%s/c%02d", p, j))
		}
	}
	t, err := l.Finish(1)
	require.NoError(tb, err)
	return t, paths
}

func BenchmarkLookup(b *testing.B) {
	t, paths := benchTree(b, 100_000)
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		i = (i + 7919) % len(paths)
		if t.Lookup(paths[i]) == nil {
			b.Fatalf("%s is missing", paths[i])
		}
	}
}

func header(op proto.OpCode, z proto.Zxid) *proto.TxnHeader {
	return &proto.TxnHeader{ClientID: 1, Zxid: z, Time: proto.Millis(z), Type: op}
}

func BenchmarkApplySetData(b *testing.B) {
	t, paths := benchTree(b, 100_000)
	bodies := make([][]byte, 1000)
	for i := range bodies {
		r := proto.SetDataTxn{Path: paths[i*100], Data: make([]byte, 100), Version: 1}
		bodies[i] = r.Append(nil)
	}
	var res Result
	h := header(proto.OpSetData, 2)
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		h.Zxid++
		if err := t.Apply(h, bodies[i%len(bodies)], &res); err != nil || res.Err != proto.OK {
			b.Fatalf("got %v, %v; want nil, OK", err, res.Err)
		}
		i++
	}
}

// BenchmarkApplyCreateDelete measures a creation and a deletion together.
func BenchmarkApplyCreateDelete(b *testing.B) {
	t, _ := benchTree(b, 100_000)
	c := proto.CreateTxn{Path: "/p000000/new", Data: make([]byte, 100), ACL: openACL, ParentCVersion: -1}
	create, del := c.Append(nil), (&proto.DeleteTxn{Path: c.Path}).Append(nil)
	var res Result
	h := header(proto.OpCreate, 2)
	b.ReportAllocs()
	for b.Loop() {
		h.Zxid++
		h.Type = proto.OpCreate
		if err := t.Apply(h, create, &res); err != nil || res.Err != proto.OK {
			b.Fatalf("got %v, %v; want nil, OK", err, res.Err)
		}
		h.Type = proto.OpDelete
		if err := t.Apply(h, del, &res); err != nil || res.Err != proto.OK {
			b.Fatalf("got %v, %v; want nil, OK", err, res.Err)
		}
	}
}

// BenchmarkPlan plans setData requests with up to 1000 outstanding transactions.
func BenchmarkPlan(b *testing.B) {
	t, paths := benchTree(b, 100_000)
	for _, op := range []proto.OpCode{proto.OpSetData, proto.OpCreate} {
		b.Run(op.String(), func(b *testing.B) {
			bodies := make([][]byte, len(paths)/10)
			for i := range bodies {
				s := proto.SetDataRequest{Path: paths[i*10], Data: make([]byte, 100), Version: -1}
				c := proto.CreateRequest{Path: paths[i*10] + "/n", Data: s.Data, ACL: openACL}
				if op == proto.OpCreate {
					bodies[i] = c.Append(nil)
				} else {
					bodies[i] = s.Append(nil)
				}
			}
			p := NewPlanner(t)
			r := Request{Op: op, IDs: []proto.ID{{Scheme: "ip", ID: "127.0.0.1"}}}
			buf := make([]byte, 0, 1024)
			z := proto.Zxid(2)
			b.ReportAllocs()
			for b.Loop() {
				z++
				r.Body = bodies[int(z)%len(bodies)]
				buf = p.Plan(buf[:0], &r, z, proto.Millis(z))
				if buf[31] != byte(op) {
					b.Fatal("an error")
				}
				p.Applied(z - 1000)
			}
		})
	}
}

// BenchmarkMillion loads a million nodes of 100 bytes. It reports the size of the heap and the time
// to take an image.
func BenchmarkMillion(b *testing.B) {
	for b.Loop() {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		l := NewLoader(Options{})
		st := proto.StatPersisted{}
		data := make([]byte, 100)
		if err := l.AddNode("", nil, -1, &st); err != nil {
			b.Fatal(err)
		}
		start := time.Now()
		path := make([]byte, 0, 64)
		for i := range 10_000 {
			path = fmt.Appendf(path[:0], "/p%06d", i)
			for j := range 100 {
				if j > 0 {
					path = fmt.Appendf(path[:8], "/child%02d", j)
				}
				if err := l.AddNode(string(path), data, -1, &st); err != nil {
					b.Fatal(err)
				}
			}
		}
		t, err := l.Finish(1)
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(time.Since(start).Milliseconds()), "load-ms")
		l = nil
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "heap-MB")
		start = time.Now()
		v := t.Image()
		b.ReportMetric(float64(time.Since(start).Microseconds()), "image-us")
		start = time.Now()
		n := 0
		v.Nodes(func(string, []byte, int64, *proto.StatPersisted) bool { n++; return true })
		b.ReportMetric(float64(time.Since(start).Milliseconds()), "walk-ms")
		runtime.KeepAlive(t)
	}
}

// BenchmarkSetDataWithImage changes nodes in different parts of a tree of 100,000 nodes after a
// image was taken. Most changes are the first one of their chunk, which must then be copied.
func BenchmarkSetDataWithImage(b *testing.B) {
	t, paths := benchTree(b, 100_000)
	hdr := header(proto.OpSetData, t.LastZxid())
	data := make([]byte, 100)
	var res Result
	var image *Image
	var body []byte
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		if i%300 == 0 {
			image = t.Image()
		}
		hdr.Zxid++
		txn := proto.SetDataTxn{Path: paths[i*331%len(paths)], Data: data, Version: int32(i)}
		body = txn.Append(body[:0])
		if err := t.Apply(hdr, body, &res); err != nil || res.Err != proto.OK {
			b.Fatalf("got %v, %v; want nil, OK", err, res.Err)
		}
	}
	if image.NumNodes() == 0 {
		b.Fatal("empty image")
	}
}

// BenchmarkChildList encodes a list of 10,000 children of a tree with a million nodes.
func BenchmarkChildList(b *testing.B) {
	t, _ := benchTree(b, 1_000_000)
	var out []byte
	b.ReportAllocs()
	for b.Loop() {
		out = t.ChildList(t.Lookup("/")).Append(out[:0])
	}
}

// BenchmarkImageNodes copies the data of a million nodes that were set in random order, as a
// snapshot does.
func BenchmarkImageNodes(b *testing.B) {
	t, paths := benchTree(b, 1_000_000)
	data := make([]byte, 100)
	for i := range paths {
		path := paths[i*7919%len(paths)]
		t.setPayload(t.Lookup(path), path, data)
	}
	image := t.Image()
	for b.Loop() {
		image.Nodes(func(_ string, d []byte, _ int64, _ *proto.StatPersisted) bool {
			copy(data, d)
			return true
		})
	}
}
