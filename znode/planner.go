package znode

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/quorum"
)

// Request is a client's write request. The planner keeps no reference to it.
type Request struct {
	Session proto.SessionID
	Cxid    int32
	Op      proto.OpCode
	Body    []byte     // without the request header
	IDs     []proto.ID // identities of the connection
	// SessionErr is the result of the session check. The planner returns it where ZooKeeper's order
	// of checks requires it.
	SessionErr proto.ErrCode
}

// Planner turns requests into transactions. It keeps the effects of planned transactions until
// [Planner.Applied] reports that the tree includes them, so any number of transactions can be
// outstanding. The cost of a plan depends on the size of the request and the depth of its paths,
// not on the number of outstanding transactions. Keeper's recursive delete is an exception.
type Planner struct {
	MaxNeverUsed proto.Millis // see [Tree.Reapable]

	o   outstanding
	now proto.Millis
	req *Request

	txnStart int // where the current transaction begins in its buffer

	create proto.CreateTTLRequest
	setACL proto.SetACLRequest
	acl    []proto.ACL // buffer for FixupACL
	path   []byte      // buffer for a sequential node's path

	ensemble       Ensemble // without a Config on a standalone server
	proposedConfig *quorum.Config
	sessionKeys    string // see [Planner.SessionKeys]

	// truncated is set if planClose has omitted the list of paths. The transaction then gets no
	// digest either, because a reader that expects a list would decode the digest as one.
	truncated bool
	inherited bool // a node of the current transaction has inherited its ACL

	overQuota []string    // see [Planner.TakeOverQuota]
	overLimit []OverLimit // see [Planner.TakeOverLimit]
	exhausted []string    // see [Planner.TakeExhausted]

	removalWork removalWork
}

// NewPlanner returns a planner for t without outstanding transactions.
func NewPlanner(t *Tree) *Planner {
	o := outstanding{
		t:       t,
		records: newRecordTable(),
		created: map[proto.SessionID]*record{},
		owners:  plannedOwners{added: map[proto.SessionID]int{}},
		closes:  plannedCloses{sessions: map[proto.SessionID]bool{}},
	}
	return &Planner{o: o, sessionKeys: t.SessionKeys()}
}

// Applied reports that the tree has applied all transactions up to z.
func (p *Planner) Applied(z proto.Zxid) { p.o.applied(z) }

const typeOffset = 28 // offset of the type in an encoded proto.TxnHeader

// Plan appends transaction z for request r to dst: header, body and digest. If the request fails,
// it appends an error transaction (docs/protocol/client.md#writes). If a multi fails, it appends a
// multi that changes nothing.
//
// Besides clients' writes, Plan accepts createSession, closeSession, deleteContainer and
// [OpSessionKeys] from the server itself, and reconfig on a leader ([Planner.SetEnsemble]). All
// other types fail with ErrUnimplemented.
//
// The paths in a closeSession transaction can take up to [maxClosePaths] bytes. Code that reads
// logs or proposals must therefore not apply the client's packet limit to them.
func (p *Planner) Plan(dst []byte, r *Request, z proto.Zxid, now proto.Millis) []byte {
	p.req, p.now, p.truncated, p.proposedConfig = r, now, false, nil
	p.inherited = false
	p.o.begin(z)
	start := len(dst)
	p.txnStart = start
	h := proto.TxnHeader{ClientID: r.Session, Cxid: r.Cxid, Zxid: z, Time: now, Type: r.Op}
	dst = h.Append(dst)
	d := proto.NewDecoder(r.Body)
	dst, op, err := p.plan(dst, r.Op, &d)
	p.req = nil
	if err != proto.OK {
		h.Type = proto.OpError
		return proto.AppendInt32(h.Append(dst[:start]), int32(err))
	}
	proto.PutInt32(dst[start+typeOffset:], int32(op))
	if p.o.t.opts.NoDigest || p.truncated {
		return dst
	}
	trailer := proto.TxnDigest{Version: proto.DigestVersion, TreeDigest: p.o.digest}
	return trailer.Append(dst)
}

// plan appends the transaction body for a request of type op and returns the transaction's type. If
// it returns an error, it has recorded nothing, and the caller must discard the appended bytes.
func (p *Planner) plan(
	dst []byte, op proto.OpCode, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	mayFail := op != proto.OpCloseSession
	if err := p.checkTxnSize(dst, nil, d.Remaining()); err != proto.OK && mayFail {
		return dst, op, err
	}
	switch op {
	case proto.OpCreateSession:
		timeout := d.Int32()
		return proto.AppendInt32(dst, timeout), op, decodeError(d)
	case proto.OpCloseSession:
		return p.planClose(dst), op, proto.OK
	case proto.OpMulti:
		return p.planMulti(dst, d)
	case proto.OpReconfig:
		dst, err := p.planReconfig(dst, d)
		return dst, op, err
	case proto.OpSetACL:
		return p.planSetACL(dst, d)
	case OpSessionKeys:
		return p.planSessionKeys(dst, d)
	case proto.OpDeleteContainer:
		return p.planDeleteContainer(dst, d)
	case proto.OpEtcd:
		return proto.AppendBuf(dst, d.Rest()), op, proto.OK
	case proto.OpCheck:
		return dst, op, proto.ErrUnimplemented // valid only in a multi
	case proto.OpCreateIfNotExists, proto.OpRemoveRecursive, proto.OpTryRemove:
		return p.planKeeperWrite(dst, op, d)
	}
	return p.planSub(dst, op, d)
}

// planSub is plan for the types that are valid in a multi.
func (p *Planner) planSub(
	dst []byte, op proto.OpCode, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	switch op {
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		if err := p.decodeCreate(op, d); err != proto.OK {
			return dst, op, err
		}
		return p.planCreate(dst, op)
	case proto.OpDelete:
		return p.planDelete(dst, d)
	case proto.OpSetData:
		return p.planSetData(dst, d)
	case proto.OpCheck:
		return p.planCheck(dst, d)
	}
	return dst, op, proto.ErrUnimplemented
}

func decodeError(d *proto.Decoder) proto.ErrCode {
	if d.Err() != nil {
		return proto.ErrMarshalling
	}
	return proto.OK
}

func firstError(err, other proto.ErrCode) proto.ErrCode {
	if err != proto.OK {
		return err
	}
	return other
}

// decodeCreate decodes the body of any create request into p.create. TTL is -1 if the request has
// none.
func (p *Planner) decodeCreate(op proto.OpCode, d *proto.Decoder) proto.ErrCode {
	c := &p.create
	if op == proto.OpCreateTTL {
		c.Decode(d)
		return decodeError(d)
	}
	r := proto.CreateRequest{ACL: c.ACL}
	r.Decode(d)
	*c = proto.CreateTTLRequest{Path: r.Path, Data: r.Data, ACL: r.ACL, Flags: r.Flags, TTL: -1}
	return decodeError(d)
}

// checkMode checks a create's flags and TTL.
func (p *Planner) checkMode(op proto.OpCode, c *proto.CreateTTLRequest) proto.ErrCode {
	switch mode := c.Flags; {
	case !mode.Valid():
		return proto.ErrBadArguments
	case mode.TTL() && !p.o.t.opts.ExtendedTypes:
		return proto.ErrUnimplemented
	case mode.TTL() && (c.TTL <= 0 || c.TTL > proto.MaxTTL):
		return proto.ErrBadArguments
	case !mode.TTL() && (c.TTL >= 0 || op == proto.OpCreateTTL):
		// Apache ZooKeeper accepts a createTTL with another mode and a negative TTL. It then
		// crashes when it applies the transaction.
		return proto.ErrBadArguments
	}
	return proto.OK
}

// planCreate plans p.create.
//
// The transaction's type determines the kind of the node. A createContainer always creates a
// container, whatever its flags say, and a create with container flags becomes a createContainer.
// In Apache ZooKeeper, the latter creates an ordinary node and causes a digest mismatch
// (docs/protocol/client.md#node-types).
func (p *Planner) planCreate(dst []byte, op proto.OpCode) ([]byte, proto.OpCode, proto.ErrCode) {
	c := &p.create
	if err := p.checkMode(op, c); err != proto.OK {
		return dst, op, err
	}
	if p.req.SessionErr != proto.OK {
		return dst, op, p.req.SessionErr
	}
	if !strings.Contains(c.Path, "/") || strings.Contains(c.Path, "\x00") {
		return dst, op, proto.ErrBadArguments
	}
	acl, err := p.aclOfCreate(c)
	p.acl = acl
	if err != proto.OK {
		return dst, op, err
	}
	// Further operations of a multi may follow, so the whole request counts.
	if err := p.checkTxnSize(dst, acl, len(p.req.Body)); err != proto.OK {
		return dst, op, err
	}
	parentPath, _ := split(c.Path)
	var parent, node state
	if !p.o.readState(parentPath, &parent) {
		return dst, op, p.o.t.missing(c.Path)
	}
	if !p.o.t.Permits(parent.acl, proto.PermCreate, p.req.IDs) || parentPath == adminaction.Path {
		return dst, op, proto.ErrNoAuth
	}
	path := c.Path
	if c.Flags.Sequential() {
		if err := p.checkSequence(parentPath, &parent); err != proto.OK {
			return dst, op, err
		}
		path = p.sequential(path, parent.cversion)
	}
	switch {
	case !ValidatePath(path), p.o.t.reservedForKeeper(path):
		return dst, op, proto.ErrBadArguments
	case p.o.readState(path, &node):
		return dst, op, proto.ErrNodeExists
	case p.o.t.opts.kind(parent.owner) == ownerSession:
		return dst, op, proto.ErrNoChildrenForEphemerals
	}
	if err := p.checkQuota(path, 1, len(c.Data)); err != proto.OK {
		return dst, op, err
	}
	if c.Flags.Ephemeral() && op != proto.OpCreateContainer {
		if err := p.checkEphemerals(); err != proto.OK {
			return dst, op, err
		}
	}
	if c.Flags == proto.Container {
		op = proto.OpCreateContainer
	}
	cversion := parent.cversion + 1
	acl = p.inherit(acl, parent.acl)
	dst = appendCreate(dst, op, path, c, acl, cversion)
	if err := p.checkInheritedSize(dst, 0); err != proto.OK {
		return dst, op, err
	}
	p.recordCreate(op, path, parentPath, &parent, acl, cversion)
	return dst, op, proto.OK
}

func (p *Planner) recordCreate(
	op proto.OpCode, path, parentPath string, parent *state, acl []proto.ACL, cversion int32,
) {
	c := &p.create
	var owner, session proto.SessionID
	switch {
	case op == proto.OpCreateContainer:
		owner = proto.ContainerOwner
	case op == proto.OpCreateTTL:
		owner = ttlOwner(c.TTL)
	case c.Flags.Ephemeral():
		owner = p.req.Session
		if p.o.t.opts.kind(owner) == ownerSession {
			session = owner
		}
	}
	node := state{acl: p.o.t.acls.clone(acl), size: int32(len(c.Data)), exists: true}
	node.created(p.o.zxid, p.now, owner)
	if !p.o.t.opts.NoDigest && !isSystemPath(path) {
		node.prefix = p.o.digester.prefix(path, c.Data)
	}
	parent.childCreated(cversion, p.o.zxid)
	parent.children++
	p.o.put(parentPath, parent)
	p.o.create(path, &node, session)
}

func appendCreate(
	dst []byte, op proto.OpCode, path string, c *proto.CreateTTLRequest,
	acl []proto.ACL, cversion int32,
) []byte {
	switch op {
	case proto.OpCreateContainer:
		t := proto.CreateContainerTxn{Path: path, Data: c.Data, ACL: acl, ParentCVersion: cversion}
		return t.Append(dst)
	case proto.OpCreateTTL:
		t := proto.CreateTTLTxn{
			Path:           path,
			Data:           c.Data,
			ACL:            acl,
			ParentCVersion: cversion,
			TTL:            c.TTL,
		}
		return t.Append(dst)
	}
	t := proto.CreateTxn{
		Path:           path,
		Data:           c.Data,
		ACL:            acl,
		Ephemeral:      c.Flags.Ephemeral(),
		ParentCVersion: cversion,
	}
	return t.Append(dst)
}

// checkSequence checks that a parent has a sequence number left. The counter stops at its maximum,
// so all further children would get the same number. The error is one that every client knows, and
// that none retries.
func (p *Planner) checkSequence(path string, parent *state) proto.ErrCode {
	if parent.cversion < math.MaxInt32 {
		return proto.OK
	}
	path = cmp.Or(path, "/")
	if !slices.Contains(p.exhausted, path) {
		p.exhausted = append(p.exhausted, strings.Clone(path))
	}
	return proto.ErrBadArguments
}

// TakeExhausted returns the nodes that have had no sequence number for a child since the last call.
func (p *Planner) TakeExhausted() []string {
	paths := p.exhausted
	p.exhausted = nil
	return paths
}

// sequential returns path with n appended as ten digits. The result is valid until the next call.
func (p *Planner) sequential(path string, n int32) string {
	p.path = appendSequence(append(p.path[:0], path...), n)
	return bytesString(p.path)
}
