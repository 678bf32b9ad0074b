package clients

import (
	"slices"

	"zebu/proto"
	"zebu/replica"
)

// identity is how a client has authenticated. The resulting identities are in [replica.Conn].
type identity struct {
	sasl          saslExchange // nil before the first SASL request
	certIDs       []proto.ID   // the identities that the client's certificate proves
	authenticated bool         // the client has an identity in a scheme that enforce.auth requires
}

// maxIdentities is the largest number of identities of one connection. ZooKeeper has no limit, so a
// client could send passwords until the server has no memory left.
const maxIdentities = 1000

// auth handles an auth packet at once, before requests that are still in flight, as ZooKeeper does.
func (c *conn) auth(req *replica.Request) error {
	var p proto.AuthPacket
	d := proto.NewDecoder(req.Body)
	p.Decode(&d)
	if d.Err() != nil {
		return errBadRequest
	}
	ids, code, closeConn := c.set.security.auth.authenticate(p.Scheme, p.Auth, c.remote.Addr())
	if p.Scheme == "x509" && len(c.identity.certIDs) > 0 {
		ids, code = c.identity.certIDs, proto.OK
	}
	if closeConn {
		c.env.Metrics.EnsembleAuthFail.Inc()
		return errAuthFailed
	}
	if code == proto.OK && len(c.rc.IDs) >= maxIdentities {
		code = proto.ErrAuthFailed
	}
	if code != proto.OK {
		c.set.counts.authFailed.Add(1)
		c.reply(req, code, nil)
		return errAuthFailed
	}
	c.addIDs(ids)
	return c.replyToLogin(req, nil)
}

// replyToLogin replies to an auth or SASL packet after which the connection stays open. Like any
// message, that makes the client rely on its session. So if the reply must wait for a leader or a
// session lease, it goes through the loop. The reader waits for it, so later ones cannot overtake.
func (c *conn) replyToLogin(req *replica.Request, body []byte) error {
	mayAnswer := c.set.state.RLock().MayAnswer(&c.rc, c.env.Now())
	isDisconnected := c.rc.IsDisconnected()
	c.set.state.RUnlock()
	if isDisconnected { // earlier replies may have been dropped, and the session may have ended
		return errClose
	}
	if mayAnswer {
		c.reply(req, proto.OK, body)
		return nil
	}
	req.Body = body
	c.addFirstRead(req)
	if err := c.submitBatch(); err != nil {
		return err
	}
	c.awaitAnswers()
	return nil
}

// addIDs adds identities to those of the connection.
func (c *conn) addIDs(ids []proto.ID) {
	all := slices.Clone(c.rc.IDs)
	for _, id := range ids {
		if !slices.Contains(all, id) {
			all = append(all, id)
		}
		if slices.Contains(c.env.Config.Auth.EnforceSchemes, id.Scheme) {
			c.identity.authenticated = true
		}
	}
	c.set.state.RLock() // the loop reads IDs with the write lock held
	c.rc.IDs = all
	c.set.state.RUnlock()
}

// allowedWithoutAuth reports whether a request is allowed before the client has authenticated as
// enforce.auth requires. It may only close a session that this connection has opened.
func (c *conn) allowedWithoutAuth(op proto.OpCode) bool {
	return op == proto.OpCloseSession && *c.requested == 0
}
