package znode

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
)

// Names of the two nodes that define a quota. They are below proto.QuotaPath followed by the
// path that has the quota (docs/protocol/client.md#quotas).
const (
	limitsName = "zookeeper_limits"
	statsName  = "zookeeper_stats"
)

// usage is the content of a limits or stats node. -1 means unlimited or unknown.
type usage struct {
	count, bytes         int64
	countHard, bytesHard int64
	other                []string // all pairs except count and bytes
}

// maxUsage is the length of the longest valid content of a limits or stats node. Every write below
// a quota parses these nodes, so long ones would stall the server.
const maxUsage = 1024

// parseUsage parses "count=C,bytes=B" and optional further pairs. It ignores malformed pairs.
// Apache ZooKeeper throws an exception for them, so that a client can crash it by writing to such a
// node.
func parseUsage(text []byte) usage {
	u := usage{count: -1, bytes: -1, countHard: -1, bytesHard: -1}
	if len(text) > maxUsage {
		return u
	}
	for pair := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ';' }) {
		key, rest, _ := strings.Cut(string(pair), "=")
		digits, _, _ := strings.Cut(rest, "=")
		v, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			v = -1
		}
		switch key {
		case "count":
			u.count = v
			continue
		case "bytes":
			u.bytes = v
			continue
		case "countHardLimit":
			u.countHard = v
		case "byteHardLimit":
			u.bytesHard = v
		}
		u.other = slices.DeleteFunc(u.other, func(o string) bool {
			return strings.HasPrefix(o, key+"=")
		})
		if key != "" {
			u.other = append(u.other, key+"="+strconv.FormatInt(v, 10))
		}
	}
	return u
}

// text returns the format that ZooKeeper writes. The additional "=" makes older releases ignore the
// pairs after it.
func (u *usage) text() []byte {
	b := strconv.AppendInt([]byte("count="), u.count, 10)
	b = strconv.AppendInt(append(b, ",bytes="...), u.bytes, 10)
	if len(u.other) > 0 {
		slices.Sort(u.other)
		b = append(b, '=')
		for _, o := range u.other {
			b = append(append(b, ';'), o...)
		}
	}
	return b
}

// quotaOf returns the path whose quota a child of parent defines. It returns false if parent is not
// a node for quotas.
func quotaOf(parent string) (path string, ok bool) {
	path, ok = strings.CutPrefix(parent, proto.QuotaPath)
	return path, ok && (path == "" || path[0] == '/')
}

// quotaPrefix returns the deepest path that has a quota and is path or one of its ancestors.
func (t *Tree) quotaPrefix(path string) (prefix string, ok bool) {
	if len(t.quotas) == 0 {
		return "", false
	}
	for len(path) > 1 {
		if _, ok := t.quotas[path]; ok {
			return path, true
		}
		path = path[:max(0, strings.LastIndexByte(path, '/'))]
	}
	return "", false
}

// quotaCreated updates quotas after the creation of a node. The node itself can define a quota.
func (t *Tree) quotaCreated(parent, name, path string, size int) {
	if target, ok := quotaOf(parent); ok {
		switch name {
		case limitsName:
			if target != "" {
				t.quotas[strings.Clone(target)] = struct{}{}
			}
		case statsName:
			t.updateQuotaUsage(target)
		}
	}
	t.quotaChanged(path, 1, size)
}

// quotaDeleted updates quotas after the deletion of a node.
func (t *Tree) quotaDeleted(parent, name, path string, size int) {
	if target, ok := quotaOf(parent); ok && name == limitsName {
		delete(t.quotas, target)
	}
	t.quotaChanged(path, -1, -size)
}

// quotaChanged adds to the usage in the stats node of the quota that applies to path. Each server
// does this on its own. The change does not alter the node's metadata or fire a watch.
func (t *Tree) quotaChanged(path string, count, size int) {
	prefix, ok := t.quotaPrefix(path)
	if !ok {
		return
	}
	statsPath := proto.QuotaPath + prefix + "/" + statsName
	if idx := t.resolve(statsPath); idx != 0 {
		n := t.writable(idx)
		u := parseUsage(n.Data())
		u.count += int64(count)
		u.bytes += int64(size)
		t.setPayload(n, statsPath, u.text())
	}
}

// updateQuotaUsage writes the number and size of all nodes at and below path to the stats node of
// its quota.
func (t *Tree) updateQuotaUsage(path string) {
	statsPath := proto.QuotaPath + path + "/" + statsName
	idx := t.resolve(statsPath)
	if idx == 0 {
		return
	}
	var u usage
	if top := t.resolve(path); top != 0 {
		t.walk(top, func(n *Node) {
			u.count++
			u.bytes += int64(n.dataLen())
		})
	}
	t.setPayload(t.writable(idx), statsPath, u.text())
}

// walk calls visit for a node and all its descendants. It visits parents first.
func (t *Tree) walk(top uint32, visit func(*Node)) {
	for idx := top; ; {
		n := t.node(idx)
		visit(n)
		if n.firstChild != 0 {
			idx = n.firstChild
			continue
		}
		for idx != top && t.node(idx).next == 0 {
			idx = t.node(idx).parent
		}
		if idx == top {
			return
		}
		idx = t.node(idx).next
	}
}

// quotaSetup finds the quotas of a newly loaded tree and recomputes their usage, as ZooKeeper does.
// The usage in a snapshot may be out of date.
func (t *Tree) quotaSetup() {
	top := t.resolve(proto.QuotaPath)
	if top == 0 {
		return
	}
	var limits []uint32
	t.walk(top, func(n *Node) {
		if n.firstChild == 0 && n.Name() == limitsName {
			limits = append(limits, n.parent)
		}
	})
	for _, parent := range limits {
		if target, ok := quotaOf(t.pathOf(parent)); ok && target != "" {
			t.quotas[target] = struct{}{}
			t.updateQuotaUsage(target)
		}
	}
}

// checkHardLimits checks the hard limits for a request that adds count nodes and size bytes at
// path. It ignores planned transactions that are not applied yet, as ZooKeeper does
// (docs/protocol/client.md#quotas).
func (t *Tree) checkHardLimits(path string, count, size int) proto.ErrCode {
	if !t.opts.EnforceQuota {
		return proto.OK
	}
	prefix, ok := t.quotaPrefix(path)
	if !ok {
		return proto.OK
	}
	limits := t.Lookup(proto.QuotaPath + prefix + "/" + limitsName)
	stats := t.Lookup(proto.QuotaPath + prefix + "/" + statsName)
	if limits == nil || stats == nil {
		return proto.OK
	}
	l, s := parseUsage(limits.Data()), parseUsage(stats.Data())
	tooMany := count != 0 && l.countHard > -1 && s.count+int64(count) > l.countHard
	tooLarge := size != 0 && l.bytesHard > -1 && s.bytes+int64(size) > l.bytesHard
	if tooMany || tooLarge {
		return proto.ErrQuotaExceeded
	}
	return proto.OK
}

// checkQuota is [Tree.checkHardLimits]. It also records the first element of the path if a quota is
// exceeded.
func (p *Planner) checkQuota(path string, count, size int) proto.ErrCode {
	err := p.o.t.checkHardLimits(path, count, size)
	if err != proto.OK && path != "/" { // the root has no first element
		namespace, _, _ := strings.Cut(path[1:], "/")
		p.overQuota = append(p.overQuota, strings.Clone(namespace))
	}
	return err
}

// TakeOverQuota returns the first path element of each operation that a quota has rejected since
// the last call.
func (p *Planner) TakeOverQuota() []string {
	namespaces := p.overQuota
	p.overQuota = nil
	return namespaces
}

// Quota is a quota and its usage, in nodes and bytes of data. -1 means unlimited or unknown.
type Quota struct {
	Path                   string // the path that has the quota
	CountLimit, BytesLimit int64  // the hard limit, or the soft one if there is no hard one
	Count, Bytes           int64
}

// Quotas returns all quotas, sorted by path.
func (t *Tree) Quotas() []Quota {
	out := make([]Quota, 0, len(t.quotas))
	for path := range t.quotas {
		q := Quota{Path: path, CountLimit: -1, BytesLimit: -1, Count: -1, Bytes: -1}
		if n := t.Lookup(proto.QuotaPath + path + "/" + limitsName); n != nil {
			u := parseUsage(n.Data())
			q.CountLimit, q.BytesLimit = u.countHard, u.bytesHard
			if q.CountLimit < 0 {
				q.CountLimit = u.count
			}
			if q.BytesLimit < 0 {
				q.BytesLimit = u.bytes
			}
		}
		if n := t.Lookup(proto.QuotaPath + path + "/" + statsName); n != nil {
			u := parseUsage(n.Data())
			q.Count, q.Bytes = u.count, u.bytes
		}
		out = append(out, q)
	}
	slices.SortFunc(out, func(a, b Quota) int { return strings.Compare(a.Path, b.Path) })
	return out
}
