package dump

import (
	"fmt"
	"io"
	"strings"
	"time"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/timetravel"
)

// maxTxn is the size of the largest transaction that this package accepts.
const maxTxn = 1<<31 - 1

// txnEntry is a transaction to print.
type txnEntry struct {
	Zxid    string    `json:"zxid"`
	Time    time.Time `json:"time"`
	Session string    `json:"session"`
	Cxid    int32     `json:"cxid"`
	opEntry
	Digest string `json:"digest,omitempty"`
	Offset int64  `json:"offset"`
}

// opEntry is the effect of a transaction, or of one operation of a multi.
type opEntry struct {
	Type string `json:"type"`
	Path string `json:"path,omitempty"`
	// Size is the number of bytes of data. It is absent if there is no data or the data is null.
	Size    *int         `json:"size,omitempty"`
	Data    []byte       `json:"data,omitempty"`
	ACL     []string     `json:"acl,omitempty"`
	Version *int32       `json:"version,omitempty"`
	Flags   []string     `json:"flags,omitempty"`
	TTL     int64        `json:"ttl,omitempty"`     // milliseconds
	Timeout int32        `json:"timeout,omitempty"` // milliseconds
	Err     string       `json:"err,omitempty"`
	Paths   []string     `json:"paths,omitempty"` // ephemeral nodes that a closeSession deletes
	Etcd    *etcdRequest `json:"etcd,omitempty"`
	Ops     []opEntry    `json:"ops,omitempty"`
	Note    string       `json:"note,omitempty"`
}

func decodeTxn(rec *storage.Record, data bool) *txnEntry {
	h := &rec.Header
	d := proto.NewDecoder(rec.Body)
	v := &txnEntry{
		Zxid:    h.Zxid.String(),
		Time:    timetravel.TimeOf(h),
		Session: h.ClientID.String(),
		Cxid:    h.Cxid,
		opEntry: decodeOp(h.Type, &d, data),
		Offset:  rec.Offset,
	}
	if d.Err() == nil && d.Remaining() > 0 {
		var digest proto.TxnDigest
		digest.Decode(&d)
		if d.Err() == nil {
			v.Digest = fmt.Sprintf("%#x", digest.TreeDigest)
		}
	}
	return v
}

// decodeOp decodes a transaction or one operation of a multi. If it cannot decode something, it
// says so in Note.
func decodeOp(op proto.OpCode, d *proto.Decoder, data bool) opEntry {
	v := opEntry{Type: op.String()}
	content := func(b []byte) {
		if b == nil {
			return
		}
		n := len(b)
		v.Size = &n
		if data {
			v.Data = b
		}
	}
	switch op {
	case proto.OpCreate, proto.OpCreate2:
		var t proto.CreateTxn
		t.Decode(d)
		v.Path, v.ACL = t.Path, aclStrings(t.ACL)
		content(t.Data)
		if t.Ephemeral {
			v.Flags = append(v.Flags, "ephemeral")
		}
	case proto.OpCreateContainer:
		var t proto.CreateContainerTxn
		t.Decode(d)
		v.Path, v.ACL = t.Path, aclStrings(t.ACL)
		content(t.Data)
	case proto.OpCreateTTL:
		var t proto.CreateTTLTxn
		t.Decode(d)
		v.Path, v.ACL, v.TTL = t.Path, aclStrings(t.ACL), t.TTL
		content(t.Data)
	case proto.OpDelete, proto.OpDeleteContainer:
		var t proto.DeleteTxn
		t.Decode(d)
		v.Path = t.Path
	case proto.OpSetData, proto.OpReconfig:
		var t proto.SetDataTxn
		t.Decode(d)
		v.Path, v.Version = t.Path, &t.Version
		content(t.Data)
	case proto.OpSetACL:
		var t proto.SetACLTxn
		t.Decode(d)
		v.Path, v.ACL, v.Version = t.Path, aclStrings(t.ACL), &t.Version
	case proto.OpCheck:
		var t proto.PathVersion
		t.Decode(d)
		v.Path, v.Version = t.Path, &t.Version
	case proto.OpCreateSession, proto.OpCloseSession, proto.OpError:
		v.decodeWithoutNode(op, d)
	case proto.OpMulti:
		v.decodeMulti(d, data)
	case proto.OpEtcd:
		v.decodeEtcd(d, data)
	default:
		v.Note = fmt.Sprintf("unknown type, %d bytes", d.Remaining())
		d.Reset(nil)
	}
	if d.Err() != nil {
		v.Note = "the body cannot be decoded"
	}
	return v
}

// decodeWithoutNode decodes transactions that are not about a single node.
func (o *opEntry) decodeWithoutNode(op proto.OpCode, d *proto.Decoder) {
	switch op {
	case proto.OpCreateSession:
		var t proto.CreateSessionTxn
		t.Decode(d)
		o.Timeout = t.Timeout
	case proto.OpCloseSession:
		if d.Remaining() > 0 { // before ZooKeeper 3.6 there is no list
			var t proto.CloseSessionTxn
			t.Decode(d)
			o.Paths = t.Paths
		}
	case proto.OpError:
		var t proto.ErrorResponse
		t.Decode(d)
		o.Err = t.Err.String()
	}
}

func (o *opEntry) decodeMulti(d *proto.Decoder, data bool) {
	var t proto.MultiTxn
	t.Decode(d)
	for _, sub := range t.Txns {
		sd := proto.NewDecoder(sub.Data)
		o.Ops = append(o.Ops, decodeOp(sub.Type, &sd, data))
	}
}

func (t *txnEntry) print(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s session %s cxid %d %s",
		t.Zxid, t.Time.Format(timeLayout), t.Session, t.Cxid, t.text())
	if t.Digest != "" {
		fmt.Fprintf(&b, " digest %s", t.Digest)
	}
	b.WriteByte('\n')
	for i := range t.Ops {
		fmt.Fprintf(&b, "    %s\n", t.Ops[i].text())
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (o *opEntry) text() string {
	var b strings.Builder
	b.WriteString(o.Type)
	if o.Etcd != nil {
		b.WriteString(o.Etcd.text())
	}
	if o.Path != "" {
		fmt.Fprintf(&b, " %s", ui.Word(o.Path))
	}
	if o.Size != nil {
		fmt.Fprintf(&b, " %d bytes", *o.Size)
	}
	if o.Data != nil {
		fmt.Fprintf(&b, " %q", o.Data)
	}
	for _, f := range o.Flags {
		fmt.Fprintf(&b, " %s", f)
	}
	if o.Version != nil {
		fmt.Fprintf(&b, " version %d", *o.Version)
	}
	if o.TTL != 0 {
		fmt.Fprintf(&b, " ttl %v", time.Duration(o.TTL)*time.Millisecond)
	}
	if o.Timeout != 0 {
		fmt.Fprintf(&b, " timeout %v", time.Duration(o.Timeout)*time.Millisecond)
	}
	if o.ACL != nil {
		fmt.Fprintf(&b, " acl %s", ui.Word(strings.Join(o.ACL, ",")))
	}
	if o.Err != "" {
		fmt.Fprintf(&b, " %s", o.Err)
	}
	for _, p := range o.Paths {
		fmt.Fprintf(&b, " %s", ui.Word(p))
	}
	if o.Ops != nil {
		fmt.Fprintf(&b, " of %d", len(o.Ops))
	}
	if o.Note != "" {
		fmt.Fprintf(&b, " (%s)", o.Note)
	}
	return b.String()
}
