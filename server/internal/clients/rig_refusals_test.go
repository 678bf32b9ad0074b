package clients

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/session"
)

func resumeFrame(id proto.SessionID, change func(*proto.ConnectRequest)) []byte {
	password := session.Password(id)
	req := proto.ConnectRequest{SessionID: id, Timeout: 8000, Passwd: password[:]}
	change(&req)
	return req.Append(nil)
}

func TestRefusedHandshakeNamesClientSessionAndReason(t *testing.T) {
	for reason, change := range map[string]func(*proto.ConnectRequest){
		"had expired":        func(*proto.ConnectRequest) {},
		"seen zxid 0x33":     func(req *proto.ConnectRequest) { req.LastZxidSeen = 0x33 },
		"password was wrong": func(req *proto.ConnectRequest) { req.Passwd[0]++ },
		"compression":        func(req *proto.ConnectRequest) { req.ProtocolVersion = 10 },
	} {
		withRig(t, func(c *conf.Config) { c.Tree.Keeper = true }, func(r *rig) {
			c := r.dial()
			c.send(resumeFrame(0x77, change))
			in := r.onlyEvent(journal.Refused)
			assert.Regexp(r.t, c.addr+" for session 0x77 was refused, because .*"+reason, in.Text)
			r.equal("session", in.Session, "0x77")
			r.equal("lines in the log", r.logs.FilterMessage(in.Text).Len(), 1)
		})
	}
}

func TestRefusalsWithoutASessionAreRecorded(t *testing.T) {
	for cause, act := range map[closeCause]func(*rigClient){
		errBadRequest: func(c *rigClient) { c.send([]byte{1}) },
		errLength:     func(c *rigClient) { c.write([]byte("GET / HTTP/1.1")) },
		errDeadline:   func(c *rigClient) { c.r.pass(11_000) },
		errSentAway:   func(c *rigClient) { c.r.Shed(100) },
		errNotServing: func(c *rigClient) {
			c.r.holdsInbox = true
			c.send(connectFrame(8000))
			Refuse(&c.conn().rc)
		},
	} {
		withRig(t, nil, func(r *rig) {
			r.dial().hangUp() // a health check is no refusal
			act(r.dial())
			r.settle()
			assert.Contains(r.t, r.onlyEvent(journal.Refused).Text, string(cause))
		})
	}
}

func TestRetriesAreRateLimitedAndHideNoOtherRefusal(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		for i := range proto.Zxid(200) {
			r.dial().send(resumeFrame(0x77, func(q *proto.ConnectRequest) { q.LastZxidSeen = 9 + i }))
		}
		r.dial().send(resumeFrame(0x78, func(q *proto.ConnectRequest) { q.LastZxidSeen = 9 }))
		r.equal("lines of the first", r.logs.FilterMessageSnippet("0x77").Len(), 3)
		r.equal("lines of the second", r.logs.FilterMessageSnippet("0x78").Len(), 1)
	})
}
