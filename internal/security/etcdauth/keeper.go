package etcdauth

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/server/v3/auth"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"
)

// TokenTTL is the time after which an unused simple token expires, as in etcd.
const TokenTTL = 300 * time.Second

// Options are the settings of a [Keeper]. The zero Options are etcd's defaults.
type Options struct {
	// Tokens is the type of tokens, as in etcd's --auth-token. It is "simple", which is the
	// default, or "jwt" with options after commas: sign-method, pub-key and priv-key (files), and
	// ttl. All servers must use the same type, and their keys must match.
	Tokens string
	// TokenTTL is the time after which an unused simple token expires. 0 means [TokenTTL].
	TokenTTL time.Duration
	// Cost is the bcrypt cost of password hashes, from 4 to 31. Each step doubles the time. 0 means
	// 10, which takes about 50 ms.
	Cost int
	// Log receives changes by administrators and failed authentications. It can be nil.
	Log *zap.Logger
}

// Keeper holds the authentication state of one server that is not replicated: the tokens of
// logged-in users. A process has one Keeper, even if its mvcc.Store is replaced.
type Keeper struct {
	log      *zap.Logger
	cost     int
	provider etcd.TokenProvider // issues JSON web tokens, or none if tokens are simple
	tokens   tokens
	jwt      *webTokens // nil if tokens are simple

	// The state of the newest Authority, for callers that do not hold the Store's lock. It can be
	// out of date.
	state atomic.Pointer[published]
}

// New returns a Keeper. It reads the files that the options name.
func New(o Options) (*Keeper, error) {
	if o.Log == nil {
		o.Log = zap.NewNop()
	}
	if o.TokenTTL == 0 {
		o.TokenTTL = TokenTTL
	}
	switch {
	case o.Cost == 0:
		o.Cost = bcrypt.DefaultCost
	case o.Cost < bcrypt.MinCost || o.Cost > bcrypt.MaxCost:
		return nil, fmt.Errorf("the bcrypt cost %d is not between %d and %d", o.Cost,
			bcrypt.MinCost, bcrypt.MaxCost)
	}
	k := &Keeper{log: o.Log, cost: o.Cost, tokens: tokens{ttl: o.TokenTTL, now: time.Now}}
	k.publish(initialState, nil)
	var err error
	switch kind, _, _ := strings.Cut(o.Tokens, ","); {
	case o.Tokens == "" || o.Tokens == "simple":
		k.provider, err = etcd.NewTokenProvider(o.Log, "", nil, 0)
	case kind == "jwt":
		if err := checkKeyFiles(o.Tokens); err != nil {
			return nil, fmt.Errorf("tokens %q: %w", o.Tokens, err)
		}
		if k.provider, err = etcd.NewTokenProvider(o.Log, o.Tokens, nil, 0); err == nil {
			k.jwt, err = newWebTokens(k.provider, o.Tokens)
		}
	default:
		return nil, fmt.Errorf("unknown token type %q: expected \"simple\" or \"jwt,...\"",
			kind)
	}
	if err != nil {
		return nil, fmt.Errorf("tokens %q: %w", o.Tokens, err)
	}
	return k, nil
}

// lookUp returns the user of a simple token and a revision at which the token was valid. It reads
// the revision first, because a change of users and roles removes tokens before it updates the
// revision.
func (k *Keeper) lookUp(token string) (user string, revision uint64, ok bool) {
	revision = k.state.Load().Revision
	user, ok = k.tokens.user(token)
	return user, revision, ok
}
