package requests

import (
	"zebu/proto"
	"zebu/znode"
)

// Demand is the number of operations and watches with which a request counts towards the client
// limits.
type Demand struct {
	Operations int // 1, or the number of operations in a multi or multiRead
	Watches    int // an upper bound on the watches that the request sets
}

// DemandOf counts the operations and watches in a request. It ignores what cannot be decoded,
// because such a request fails anyway.
func DemandOf(req *Request) (d Demand) {
	d.Operations = Scan(req, func(string, bool) { d.Watches++ })
	return d
}

// Scan calls watch for each watch that a request asks for, and returns the number of the request's
// operations, at least 1. child is true for a watch on the node's children.
func Scan(req *Request, watch func(path string, child bool)) (operations int) {
	d := proto.NewDecoder(req.Body)
	switch req.Op {
	case proto.OpMulti:
		return max(1, znode.CountOperations(req.Body))
	case proto.OpMultiRead:
		for {
			var h proto.MultiHeader
			h.Decode(&d)
			if d.Err() != nil || h.Done || !scanRead(h.Op, &d, watch) {
				return max(1, operations)
			}
			operations++
		}
	case proto.OpAddWatch:
		var add proto.AddWatchRequest
		add.Decode(&d)
		watch(add.Path, false)
		if add.Mode == proto.AddWatchPersistent {
			watch(add.Path, true)
		}
	case proto.OpSetWatches, proto.OpSetWatches2:
		scanSetWatches(&d, watch)
	default:
		scanRead(req.Op, &d, watch)
	}
	return 1
}

// scanRead decodes a read that can be part of a multiRead, and calls watch if the read sets a
// watch. It returns false for other operations.
func scanRead(op proto.OpCode, d *proto.Decoder, watch func(path string, child bool)) bool {
	switch op {
	case proto.OpListRecursive:
		_, _ = d.Str(), d.Int32()
		return true
	case proto.OpGetData, proto.OpExists, proto.OpGetChildren, proto.OpGetChildren2,
		proto.OpFilteredList, proto.OpListWithData:
	default:
		return false
	}
	path, watches := d.Str(), d.Bool()
	if watches {
		watch(path, op != proto.OpGetData && op != proto.OpExists)
	}
	switch op {
	case proto.OpFilteredList:
		d.Byte()
	case proto.OpListWithData:
		_, _, _ = d.Byte(), d.Bool(), d.Bool()
	}
	return true
}

// scanSetWatches calls watch for each watch in a setWatches2. Its five lists hold the data, exists,
// child, persistent and recursive watches. A setWatches has only the first three.
func scanSetWatches(d *proto.Decoder, watch func(path string, child bool)) {
	d.Int64() // skip the zxid
	for _, list := range []struct{ data, child bool }{
		{data: true}, {data: true}, {child: true}, {data: true, child: true}, {data: true},
	} {
		for n := d.Int32(); n > 0; n-- {
			path := d.Str()
			if d.Err() != nil {
				return
			}
			if list.data {
				watch(path, false)
			}
			if list.child {
				watch(path, true)
			}
		}
	}
}
