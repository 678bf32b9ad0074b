package clients

import (
	"math/rand/v2"
	"strings"

	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/replica"
)

// This file finds the paths in requests, for reports. The results share the memory of the request.

// firstPath returns a request's path, or the first one in a multi. It runs for each request, so it
// decodes nothing after that path.
func firstPath(req *replica.Request) string {
	d := proto.NewDecoder(req.Body)
	switch req.Op {
	case proto.OpPing, proto.OpCloseSession:
		return ""
	case proto.OpMulti, proto.OpMultiRead:
		var first proto.MultiHeader
		first.Decode(&d)
	}
	path := d.Str()
	if d.Err() != nil || !strings.HasPrefix(path, "/") {
		return ""
	}
	return path
}

// targetOf returns the path that stands for a request in the sample of the traffic.
func targetOf(req *replica.Request) traffic.Target {
	d := proto.NewDecoder(req.Body)
	var target traffic.Target
	switch req.Op {
	case proto.OpMulti, proto.OpMultiRead:
		target = targetInMulti(&d)
	case proto.OpSetWatches, proto.OpSetWatches2:
		d.Int64() // relativeZxid
		for d.Err() == nil && target.Name == "" {
			if d.Int32() > 0 { // the first path of the first list that has one
				target.Name = d.Str()
			}
		}
	case proto.OpPing, proto.OpCloseSession, proto.OpReconfig, proto.OpWhoAmI:
	default:
		target = decodeTarget(req.Op, &d)
	}
	if !strings.HasPrefix(target.Name, "/") {
		return traffic.Target{} // the request is not valid
	}
	return target
}

// decodeTarget decodes an operation that begins with a path. If the operation can be a part of a
// multi, it decodes all of it.
func decodeTarget(op proto.OpCode, d *proto.Decoder) traffic.Target {
	target := traffic.Target{Name: d.Str()}
	switch op.Plain() {
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		d.Buf()
		for n := d.Int32(); n > 0 && d.Err() == nil; n-- {
			var acl proto.ACL
			acl.Decode(d)
		}
		target.IsPrefix = proto.CreateMode(d.Int32()).Sequential()
		if op == proto.OpCreateTTL {
			d.Int64()
		}
	case proto.OpSetData:
		d.Buf()
		d.Int32()
	case proto.OpDelete, proto.OpCheck:
		d.Int32()
		op.SkipKeeperFields(d)
	case proto.OpGetData, proto.OpGetChildren:
		d.Bool()
	}
	return target
}

// targetInMulti returns the path of a random operation, with a probability that is proportional to
// its size. A check counts only if there is nothing else.
func targetInMulti(d *proto.Decoder) (chosen traffic.Target) {
	total := 0
	for {
		start := d.Offset()
		var h proto.MultiHeader
		h.Decode(d)
		if d.Err() != nil || h.Done {
			return chosen
		}
		target := decodeTarget(h.Op, d)
		if d.Err() != nil {
			return chosen
		}
		size := d.Offset() - start
		if h.Op.Plain() == proto.OpCheck {
			size = 0
		}
		total += size
		if total == 0 || rand.IntN(total) < size {
			chosen = target
		}
	}
}
