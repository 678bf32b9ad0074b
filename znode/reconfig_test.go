package znode

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

var super = []proto.ID{{Scheme: "super", ID: ""}}

func parseConfig(t *testing.T, text string) *quorum.Config {
	t.Helper()
	c, err := quorum.ParseConfig(text)
	require.NoError(t, err)
	return c
}

// reconfigBody returns the body of a reconfig request. A nil string is null.
func reconfigBody(joining, leaving, members *string, from int64) []byte {
	null := func(s *string) []byte {
		if s == nil {
			return nil
		}
		return append([]byte{}, *s...)
	}
	r := proto.ReconfigRequest{JoiningServers: null(joining), LeavingServers: null(leaving), NewMembers: null(members), CurConfigID: from}
	return r.Append(nil)
}

// TestReconfigMatchesApache repeats the requests of a client to an ensemble of three synced Apache
// ZooKeeper 3.9.5 servers and compares the results. The first line of the file is the initial
// configuration.
//
// Two joining servers were changed in the file, because zebu rejects the originals. One had no
// host, which ZooKeeper treats as localhost. The other (other.invalid) had the name and the ports
// of another server, which ZooKeeper compares only if it can resolve the name.
func TestReconfigMatchesApache(t *testing.T) {
	text, err := os.ReadFile("testdata/apache-3.9.5.reconfig")
	require.NoError(t, err)
	tree := New(Options{Reconfig: true})
	p := NewPlanner(tree)
	e := Ensemble{Synced: quorum.NewSet(1, 2, 3), Standalone: true}
	var z proto.Zxid
	var res Result
	for sc := bufio.NewScanner(bytes.NewReader(text)); sc.Scan(); {
		c := struct {
			Joining, Leaving, Members *string
			From                      int64
			Anyone                    bool // the client is not the super user
			Code                      proto.ErrCode
			Config                    string // resulting configuration
		}{From: -1}
		require.NoError(t, json.Unmarshal(sc.Bytes(), &c))
		if e.Config == nil {
			e.Config = parseConfig(t, c.Config)
			z = e.Config.Version
			p.SetEnsemble(e)
			continue
		}
		z++
		if c.Config != "" {
			z = parseConfig(t, c.Config).Version
		}
		r := Request{Op: proto.OpReconfig, Body: reconfigBody(c.Joining, c.Leaving, c.Members, c.From)}
		if !c.Anyone {
			r.IDs = super
		}
		txn := p.Plan(nil, &r, z, 7)
		apply(t, tree, txn, &res)
		p.Applied(z)
		next := p.ProposedConfig()
		if res.Err != c.Code || (next == nil) != (c.Code != proto.OK) {
			t.Fatalf("%s: %v, configuration %v; want %v, and a configuration only with OK",
				sc.Text(), res.Err, next, c.Code)
		}
		if next == nil {
			continue
		}
		assert.Equal(t, c.Config, next.String(), sc.Text())
		assert.Equal(t, z, next.Version, sc.Text())
		assert.Equal(t, c.Config, string(res.Config), sc.Text())
		e.Config = next
		p.SetEnsemble(e)
		checkConfigNode(t, tree, c.Config, z, 7)
		got := res.Changes[0]
		assert.Len(t, res.Changes, 1)
		assert.Equal(t, proto.EventNodeDataChanged, got.Type)
		assert.Equal(t, proto.ConfigPath, got.Path)
	}
}

// checkConfigNode compares /zookeeper/config with the node of Apache ZooKeeper after transaction z.
func checkConfigNode(t *testing.T, tree *Tree, text string, z proto.Zxid, mtime proto.Millis) {
	t.Helper()
	n := tree.Lookup(proto.ConfigPath)
	var st proto.Stat
	tree.Stat(n, &st)
	want := proto.Stat{Mzxid: z, Mtime: mtime, Version: -1, Aversion: -1, DataLength: int32(len(text))}
	assert.Equal(t, text, string(n.Data()))
	assert.Equal(t, want, st)
}

// TestReconfigTxn compares a transaction with one from the log of an Apache ZooKeeper 3.9.5 leader.
func TestReconfigTxn(t *testing.T) {
	const before = "server.1=127.0.0.1:33551:47537:participant;0.0.0.0:52015\nserver.2=127.0.0.1:53935:54729:participant\n" +
		"server.3=127.0.0.1:50219:38979:participant;127.0.0.1:43861\nversion="
	h := proto.TxnHeader{ClientID: 0x10000afdb940000, Cxid: 14, Zxid: 0x100000007, Time: 0x1a1fca4d786, Type: proto.OpReconfig}
	body := proto.SetDataTxn{Path: proto.ConfigPath, Data: []byte(before + "100000007"), Version: -1}
	digest := proto.TxnDigest{Version: 2, TreeDigest: 0x51c6d660}
	want := digest.Append(body.Append(h.Append(nil)))

	p := NewPlanner(New(Options{Reconfig: true}))
	p.SetEnsemble(Ensemble{Config: parseConfig(t, before+"100000000"), Synced: quorum.NewSet(1, 3)})
	r := Request{Session: h.ClientID, Cxid: h.Cxid, Op: proto.OpReconfig, Body: reconfigBody(nil, nil, nil, 0x100000000), IDs: super}
	got := p.Plan(nil, &r, h.Zxid, h.Time)
	if !bytes.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	text, ok := ConfigOf(h.Type, got[len(h.Append(nil)):])
	require.True(t, ok, "ConfigOf")
	assert.Equal(t, p.ProposedConfig().String(), string(text), "ConfigOf")
}

func TestConfigOf(t *testing.T) {
	set := (&proto.SetDataTxn{Path: proto.ConfigPath, Data: []byte("x"), Version: -1}).Append(nil)
	for _, c := range []struct {
		op   proto.OpCode
		body []byte
		want bool
	}{{proto.OpReconfig, set, true}, {proto.OpReconfig, set[:len(set)-5], false}, {proto.OpReconfig, nil, false}, {proto.OpSetData, set, false}} {
		if text, ok := ConfigOf(c.op, c.body); ok != c.want || (ok && string(text) != "x") {
			t.Errorf("%v %q: got %q, %t; want x if found, and found %t",
				c.op, c.body, text, ok, c.want)
		}
	}
}

const (
	threeServers = "server.1=a:1:2:participant\nserver.2=b:1:2:participant\nserver.3=c:1:2:participant\nversion=5"
	newMember    = "server.4=d:1:2;1"
)

// Each request also has the errors of all lines below it. The reported error must be the first one
// that Apache ZooKeeper finds.
func TestReconfigCheckOrder(t *testing.T) {
	config := parseConfig(t, threeServers)
	bad, more := "bad", newMember
	two := quorum.NewSet(1, 2)
	on := Options{Reconfig: true}
	badBody, body := reconfigBody(&bad, nil, nil, 4), reconfigBody(&more, nil, nil, -1)
	for i, c := range []struct {
		opts     Options
		ensemble Ensemble
		session  proto.ErrCode
		body     []byte
		ids      []proto.ID
		want     proto.ErrCode
	}{
		{Options{}, Ensemble{Config: config, Pending: true}, proto.ErrSessionMoved, nil, nil, proto.ErrMarshalling},
		{Options{}, Ensemble{Config: config, Pending: true}, proto.ErrSessionMoved, badBody, nil, proto.ErrReconfigDisabled},
		{on, Ensemble{Config: config, Pending: true}, proto.ErrSessionMoved, badBody, nil, proto.ErrSessionMoved},
		{on, Ensemble{}, proto.OK, badBody, nil, proto.ErrUnimplemented},
		{on, Ensemble{Config: config, Pending: true}, proto.OK, badBody, nil, proto.ErrReconfigInProgress},
		{on, Ensemble{Config: config}, proto.OK, badBody, nil, proto.ErrBadVersion},
		{on, Ensemble{Config: config}, proto.OK, reconfigBody(&bad, nil, nil, 5), nil, proto.ErrBadArguments},
		{on, Ensemble{Config: config, Synced: two}, proto.OK, body, nil, proto.ErrNewConfigNoQuorum},
		{on, Ensemble{Config: config, Synced: quorum.NewSet(1, 2, 3)}, proto.OK, body, nil, proto.ErrNoAuth},
		{on, Ensemble{Config: config, Synced: quorum.NewSet(1, 2, 4)}, proto.OK, body, super, proto.OK},
		{Options{Reconfig: true, SkipACL: true}, Ensemble{Config: config, Synced: quorum.NewSet(1, 2, 3)}, proto.OK, body, nil, proto.OK},
	} {
		tree := New(c.opts)
		p := NewPlanner(tree)
		p.SetEnsemble(c.ensemble)
		var res Result
		apply(t, tree, p.Plan(nil, &Request{Op: proto.OpReconfig, Body: c.body, SessionErr: c.session, IDs: c.ids}, 9, 1), &res)
		assert.Equal(t, c.want, res.Err, "%d", i)
	}
}

func TestOneReconfigAtATime(t *testing.T) {
	config := parseConfig(t, threeServers)
	more := newMember
	tree := New(Options{Reconfig: true})
	p := NewPlanner(tree)
	p.SetEnsemble(Ensemble{Config: config, Synced: quorum.NewSet(1, 2, 3)})
	var res Result
	plan := func(r Request, z proto.Zxid) proto.ErrCode {
		apply(t, tree, p.Plan(nil, &r, z, 1), &res)
		return res.Err
	}
	reconfig := Request{Op: proto.OpReconfig, Body: reconfigBody(&more, nil, nil, 5), IDs: super}
	err := plan(reconfig, 6)
	require.Equal(t, proto.OK, err)
	require.NotNil(t, p.ProposedConfig())
	err = plan(reconfig, 7)
	assert.Equal(t, proto.ErrReconfigInProgress, err, "while one is pending")
	assert.Nil(t, p.ProposedConfig(), "while one is pending")
	if config.String() != threeServers {
		t.Errorf("the old configuration became %q", config)
	}
	p.SetEnsemble(Ensemble{Config: parseConfig(t, threeServers+"6"), Synced: quorum.NewSet(1, 2, 3)})
	assert.Equal(t, proto.ErrBadVersion, plan(reconfig, 8), "of version 5 when 0x56 is in effect")
	// After a write by a client, the version continues from -1.
	set := (&proto.SetDataRequest{Path: proto.ConfigPath, Data: []byte("x"), Version: -1}).Append(nil)
	err = plan(Request{Op: proto.OpSetData, Body: set, IDs: super}, 9)
	assert.Equal(t, proto.OK, err)
	assert.Zero(t, res.Stat.Version)
}

func TestSetConfig(t *testing.T) {
	tree := New(Options{})
	digest, _ := tree.Digest()
	size := tree.DataSize()
	c := parseConfig(t, threeServers)
	var res Result
	tree.SetConfig(c, 77, &res)
	checkConfigNode(t, tree, threeServers, 5, 77)
	assert.Equal(t, proto.OK, res.Err)
	require.Len(t, res.Changes, 1)
	assert.Equal(t, proto.ConfigPath, res.Changes[0].Path)
	assert.Equal(t, proto.EventNodeDataChanged, res.Changes[0].Type)
	d, _ := tree.Digest()
	assert.Equal(t, digest, d)
	assert.Zero(t, tree.LastZxid())
	assert.Equal(t, size+int64(len(threeServers)), tree.DataSize())
}
