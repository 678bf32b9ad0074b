package memberinfo

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

func TestLocate(t *testing.T) {
	for _, c := range []struct {
		bound string
		local bool
		want  string
	}{
		{":8080", false, "zk2:8080"},
		{"[::]:8080", false, "zk2:8080"},
		{"10.0.0.2:8080", false, "10.0.0.2:8080"},
		{"127.0.0.1:8080", true, "127.0.0.1:8080"},
		{"127.0.0.1:8080", false, ""},
		{"localhost:8080", false, ""},
		{"a@b/c:8080", false, ""},
		{":0", false, ""},
		{"", false, ""},
	} {
		assert.Equal(t, c.want, Locate(c.bound, "zk2", c.local), "%+v", c)
	}
}

func TestBook(t *testing.T) {
	c, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2;2182\nserver.3=c:1:2\n")
	require.NoError(t, err)
	var b, other Book
	other.SetOwn(Ports{Client: ":2181", Admin: ":8080"})
	b.Hear(c, 2, other.Own())
	b.Hear(c, 3, "")
	b.Hear(c, 4, other.Own())
	b.Lose(2)
	r := b.Roster(1, c)
	m := r.Member(2)
	assert.False(t, m.Heard)
	assert.Equal(t, "0.0.0.0:2182", m.Client)
	assert.Equal(t, "http://b:8080", m.AdminURL())
	m = r.Member(3)
	assert.False(t, m.Announced)
	assert.Len(t, b.others, 2)
}

func TestPromotionMarkIsNoClientPort(t *testing.T) {
	c, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2")
	require.NoError(t, err)
	c.Members[1].DeferVote()
	c.Members[1].Observer = false
	assert.Empty(t, FromConfig(1, c).Member(2).SecureClient)
}

func TestOlderVoters(t *testing.T) {
	c, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n" +
		"server.4=d:1:2:observer\n")
	require.NoError(t, err)
	var b Book
	b.HearVote(2, &proto.Notification{})
	b.HearVote(3, &proto.Notification{Recovery: proto.SenderRecovery{Exists: true}, Zxid: -1})
	b.HearVote(4, &proto.Notification{})
	assert.Equal(t, []proto.ServerID{2, 3}, b.Roster(1, c).OlderVoters())

	b.HearVote(2, &proto.Notification{Recovery: proto.SenderRecovery{Exists: true, Inherits: true}})
	b.Lose(3)
	b.HearVote(3, &proto.Notification{Leader: 3, Zxid: -1}) // a command on its host
	assert.Empty(t, b.Roster(1, c).OlderVoters())
}
