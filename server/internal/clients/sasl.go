package clients

import (
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/conf/jaas"
	"zebu/internal/monitor/loglimit"
	"zebu/internal/security/kerberos"
	"zebu/internal/security/sasl"
	"zebu/proto"
	"zebu/replica"
)

// saslServer authenticates the clients of the client port with SASL.
type saslServer struct {
	users map[string]string // passwords for DIGEST-MD5 by name; nil if only Kerberos is offered
	// removeHost and removeRealm shorten the names of users with passwords.
	removeHost, removeRealm bool

	kerberos   *kerberos.Service // nil if it is not offered
	failureLog loglimit.Limiter
	log        *zap.Logger
}

// newSASLServer returns nil if SASL is not offered.
func newSASLServer(
	login *jaas.ClientLogin, removeHost, removeRealm bool, log *zap.Logger,
) *saslServer {
	if login == nil {
		return nil
	}
	s := &saslServer{
		users:       login.Users,
		removeHost:  removeHost,
		removeRealm: removeRealm,
		kerberos:    login.Kerberos,
		failureLog:  loglimit.Limiter{Period: time.Minute},
		log:         log,
	}
	if s.kerberos != nil {
		log.Info("clients can authenticate with Kerberos", zap.String("principal", login.Principal),
			zap.Strings("keytab", s.kerberos.Principals()))
	}
	return s
}

// saslExchange is the server's side of one exchange.
type saslExchange interface {
	// step processes a token from the client. When the client has authenticated, user is its id for
	// ACLs; otherwise it is empty.
	step(token []byte) (answer []byte, user string, err error)
}

// newExchange begins an exchange. The client's first token tells the mechanism: it is empty with
// DIGEST-MD5.
func (s *saslServer) newExchange(first []byte) saslExchange {
	asksForDigest := s.users != nil && len(first) == 0
	if s.kerberos == nil || asksForDigest {
		passwordOf := func(user string) (string, bool) {
			password, ok := s.users[user]
			return password, ok
		}
		return &digestExchange{s, sasl.NewServer(sasl.ClientPort, rand.Text(), passwordOf)}
	}
	changed, err := s.kerberos.Reload()
	if err != nil {
		s.log.Error("cannot use the new keytab", zap.Error(err))
	}
	if changed {
		s.log.Info("using the new keytab", zap.Strings("principals", s.kerberos.Principals()))
	}
	return kerberosExchange{s.kerberos.NewServer(time.Now())}
}

type digestExchange struct {
	s      *saslServer
	server *sasl.Server
}

func (x *digestExchange) step(token []byte) (answer []byte, user string, err error) {
	if answer, err = x.server.Step(token); err == nil && x.server.Done() {
		user = localName(x.server.User(), x.s.removeHost, x.s.removeRealm)
	}
	return answer, user, err
}

type kerberosExchange struct{ server *kerberos.Server }

func (x kerberosExchange) step(token []byte) (answer []byte, user string, err error) {
	answer, _, err = x.server.Step(token)
	return answer, x.server.User(), err
}

// logFailure logs why an exchange has failed, at most once a minute for each client address.
func (s *saslServer) logFailure(c *conn, err error) {
	skipped, ok := s.failureLog.Allow(c.remote.Addr().String(), time.Now())
	if !ok {
		return
	}
	fields := []zap.Field{zap.Stringer("client", c.remote), zap.Error(err)}
	if skipped > 0 {
		fields = append(fields, zap.Int("more failures since the last message", skipped))
	}
	s.log.Warn("SASL authentication failed", fields...)
}

// saslRequest handles one step of a SASL exchange at once, before requests that are still in flight
// (docs/protocol/authentication.md#sasl).
func (c *conn) saslRequest(req *replica.Request) error {
	var in proto.TokenRecord
	d := proto.NewDecoder(req.Body)
	in.Decode(&d)
	if d.Err() != nil {
		return errBadRequest
	}
	if c.set.security.sasl == nil {
		return c.replyToLogin(req, proto.AppendBuf(nil, nil))
	}
	if c.identity.sasl == nil {
		c.identity.sasl = c.set.security.sasl.newExchange(in.Token)
	}
	answer, user, err := c.identity.sasl.step(in.Token)
	if err != nil {
		c.set.security.sasl.logFailure(c, err)
	}
	auth := &c.env.Config.Auth
	required := auth.Enforce && slices.Contains(auth.EnforceSchemes, "sasl")
	switch {
	case err == nil:
	case auth.AllowFailedSASL && !required:
		answer = nil
	default:
		c.set.counts.authFailed.Add(1)
		code := proto.ErrAuthFailed
		if required {
			code = proto.ErrSessionClosedRequireSASL
		}
		c.reply(req, code, proto.AppendBuf(nil, nil))
		return errAuthFailed
	}
	if user != "" {
		ids := []proto.ID{{Scheme: "sasl", ID: user}}
		if slices.Contains(auth.SuperUsers, user) {
			ids = append(ids, proto.ID{Scheme: "super"})
		}
		c.addIDs(ids)
	}
	return c.replyToLogin(req, proto.AppendBuf(nil, answer))
}

// localName shortens a name of the form user[/host][@realm], according to the kerberos.remove…
// properties.
func localName(name string, removeHost, removeRealm bool) string {
	rest, realm, hasRealm := strings.Cut(name, "@")
	user, host, hasHost := strings.Cut(rest, "/")
	if hasHost && !removeHost {
		user += "/" + host
	}
	if hasRealm && !removeRealm {
		user += "@" + realm
	}
	return user
}
