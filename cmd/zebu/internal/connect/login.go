package connect

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"

	"zebu/conf/jaas"
	"zebu/internal/client"
	"zebu/internal/security/kerberos"
)

const withoutSASL = "continuing without SASL: "

// Login returns the SASL login that the properties of ZooKeeper's client name, or else that in the
// variables of Bitnami's image, or nil. If the credentials are unavailable, now or when a
// connection needs them, there is only a warning, as in ZooKeeper's client.
func (o *Options) Login(properties jaas.ClientProperties) client.Login {
	login := o.requiredLogin(properties)
	if login == nil {
		return nil
	}
	return func(ctx context.Context, server client.Peer, send client.Exchange) error {
		return o.excuse(ctx, login(ctx, server, send))
	}
}

// requiredLogin is like [Options.Login], but the result fails if it gets no Kerberos ticket.
func (o *Options) requiredLogin(properties jaas.ClientProperties) client.Login {
	for _, text := range properties.Ignored(os.Getenv) {
		o.warn(text)
	}
	if !properties.AllowSASL() {
		return nil
	}
	login, err := properties.Login()
	if login == nil && err == nil {
		user, userErr := secretVariable("ZOO_CLIENT_USER")
		password, passwordErr := secretVariable("ZOO_CLIENT_PASSWORD")
		err = cmp.Or(userErr, passwordErr)
		if user != "" && password != "" {
			login = jaas.PasswordLogin(user, password)
		}
	}
	if err != nil {
		o.warn(withoutSASL + err.Error())
		return nil
	}
	return login
}

// excuse turns the lack of a Kerberos ticket into a warning.
func (o *Options) excuse(ctx context.Context, err error) error {
	if !errors.Is(err, kerberos.ErrUnavailable) || errors.Is(ctx.Err(), context.Canceled) {
		return err
	}
	o.warn(withoutSASL + err.Error() + "; check the credentials with kinit")
	return nil
}

// setLogins sets Login and JobLogin.
func (t *Target) setLogins(o *Options, properties jaas.ClientProperties) {
	login := o.requiredLogin(properties)
	if login == nil {
		return
	}
	t.Login = func(ctx context.Context, server client.Peer, send client.Exchange) error {
		ctx, cancel := context.WithTimeout(ctx, t.Timeout*3/4) // the rest is for the request
		defer cancel()
		return o.excuse(ctx, login(ctx, server, send))
	}
	var hasIdentity atomic.Bool
	t.JobLogin = func(ctx context.Context, server client.Peer, send client.Exchange) error {
		err := login(ctx, server, send)
		if err == nil {
			hasIdentity.Store(true)
		}
		if hasIdentity.Load() {
			return err
		}
		return o.excuse(ctx, err)
	}
}

// secretVariable returns the content of the file in NAME_FILE, or else the value of NAME.
func secretVariable(name string) (string, error) {
	if file := os.Getenv(name + "_FILE"); file != "" {
		return Secret("@" + file)
	}
	return strings.TrimRight(os.Getenv(name), "\r\n"), nil
}
