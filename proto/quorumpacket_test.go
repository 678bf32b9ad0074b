package proto

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestPacketData compares the encodings with the bytes that Apache ZooKeeper 3.9 writes
// (LearnerHandler, Learner).
func TestPacketData(t *testing.T) {
	req := ForwardedRequest{Session: 0x0100_0000_0000_0007, Cxid: 5, Op: OpCreate, Body: []byte{0xab}}
	rev := Revalidation{Session: 9, Valid: true}
	li := LearnerInfo{ServerID: 2, ProtocolVersion: QuorumProtocolVersion, ConfigVersion: 0x100000003}
	for _, c := range []struct {
		name string
		got  []byte
		want string
	}{
		{"request", req.Append(nil), "01000000000000070000000500000001ab"},
		{"revalidation", rev.Append(nil), "000000000000000901"},
		{"touches", AppendTouches(nil, Touch{1, 4000}, Touch{2, 6000}), "000000000000000100000fa0000000000000000200001770"},
		{"learner info", li.Append(nil), "0000000000000002000100000000000100000003"},
		{"commit and activate", AppendActivation(nil, 3, nil), "0000000000000003"},
		{"inform and activate", AppendActivation(nil, 3, []byte{1, 2}), "00000000000000030102"},
	} {
		assert.Equal(t, c.want, hex.EncodeToString(c.got), c.name)
	}
}

// TestAsk encodes and decodes questions with and without a text.
func TestAsk(t *testing.T) {
	for _, a := range []Ask{{Kind: 2, ID: 7, Value: -1}, {Kind: 7, ID: 8, Text: "1 http://h:2379\n"}} {
		data := a.Append(nil)
		if got, err := DecodeAsk(data); err != nil || got != a {
			t.Errorf("%v, %v, want %v", got, err, a)
		}
		_, err := DecodeAsk(data[:len(data)-1])
		assert.Error(t, err, "%v is read though its end is missing", a)
	}
}

// TestLearnerInfoForms decodes the formats of ZooKeeper 3.3, 3.4 and 3.5.
func TestLearnerInfoForms(t *testing.T) {
	full := LearnerInfo{ServerID: 2, ProtocolVersion: QuorumProtocolVersion, ConfigVersion: 7}
	b := full.Append(nil)
	for size, want := range map[int]LearnerInfo{
		8:  {ServerID: 2},
		12: {ServerID: 2, ProtocolVersion: QuorumProtocolVersion},
		20: full,
	} {
		got, err := DecodeLearnerInfo(b[:size])
		require.NoError(t, err, "%d bytes", size)
		assert.Equal(t, want, got, "%d bytes", size)
	}
	_, err := DecodeLearnerInfo(b[:7])
	assert.Error(t, err, "7 bytes were decoded as a LearnerInfo")
}

func TestPacketTypeNames(t *testing.T) {
	for p := PacketRequest; p <= lastPacketType; p++ {
		if p.String() == "" {
			t.Errorf("type %d has no name", int32(p))
		}
	}
	assert.Equal(t, "packet(-5)packet(20)", PacketType(-5).String()+PacketType(20).String())
}

// FuzzPacketData decodes arbitrary bytes as each type of data. If it succeeds, the encoding must
// give the same bytes.
func FuzzPacketData(f *testing.F) {
	f.Add([]byte{})
	f.Add(bytes.Repeat([]byte{1}, 8))
	f.Add(bytes.Repeat([]byte{0xff}, 9))
	f.Add(bytes.Repeat([]byte{1}, 16))
	f.Add(bytes.Repeat([]byte{1}, 24))
	f.Fuzz(func(t *testing.T, b []byte) {
		same := func(what string, encoded []byte, err error) {
			if err == nil && !bytes.Equal(encoded, b[:min(len(b), len(encoded))]) {
				t.Errorf("%s: %x became %x", what, b, encoded)
			}
		}
		li, err := DecodeLearnerInfo(b)
		if err == nil && len(b) >= 20 {
			same("learner info", li.Append(nil), err)
		}
		touches, err := DecodeTouches(nil, b)
		same("touches", AppendTouches(nil, touches...), err)
		if err == nil && len(touches)*12 != len(b) {
			t.Errorf("%d touches in %d bytes", len(touches), len(b))
		}
		req, err := DecodeForwardedRequest(b)
		same("request", req.Append(nil), err)
		leader, txn, err := DecodeActivation(b)
		same("activation", AppendActivation(nil, leader, txn), err)
		if rev, err := DecodeRevalidation(b); err == nil {
			again, err := DecodeRevalidation(rev.Append(nil))
			if err != nil || !reflect.DeepEqual(rev, again) {
				t.Errorf("revalidation: %+v became %+v, %v; want the same", rev, again, err)
			}
		}
		if n, err := DecodeInt32(b); err == nil {
			same("number", AppendInt32(nil, n), err)
		}
	})
}

func TestExtensions(t *testing.T) {
	bare := QuorumPacket{Type: PacketFollowerInfo, Data: make([]byte, learnerInfoSize)}
	for _, c := range []struct {
		extensions Extensions
		maxBuffer  int32
		size       int
	}{{0, 0, 20}, {0, 5, 20}, {ExtEtcd, 0, 28}, {ExtEtcd | ExtDurable, 0xfffff, 32}} {
		p := bare
		p.Data = c.extensions.AppendMaxBuffer(c.extensions.Append(p.Data[:learnerInfoSize:learnerInfoSize]), c.maxBuffer)
		want := c.maxBuffer
		if c.extensions == 0 {
			want = 0
		}
		if e, n := PacketExtensions(&p), PacketMaxBuffer(&p); len(p.Data) != c.size || e != c.extensions || n != want {
			t.Errorf("%+v: %d bytes, extensions %x, jute.maxbuffer %d; want %d, %x, %d",
				c, len(p.Data), e, n, c.size, c.extensions, want)
		}
	}
}

// A learner would take the bytes after the version for extensions.
func TestLeaderWithoutExtensionsSendsNoEnsemble(t *testing.T) {
	assert.Empty(t, Extensions(0).AppendEnsemble(nil, 1<<20, "id", "lineage"))
}
