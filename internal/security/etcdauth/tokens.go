package etcdauth

import (
	"crypto/rand"
	"math/big"
	"strconv"
	"strings"
	"sync"
	"time"

	"zebu/proto"
)

const (
	tokenLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	tokenLength  = 16
)

// randomToken returns a random string, which is the first part of a simple token.
func randomToken() (string, error) {
	b := make([]byte, tokenLength)
	for i := range b {
		n, err := rand.Int(rand.Reader, big.NewInt(int64(len(tokenLetters))))
		if err != nil {
			return "", err
		}
		b[i] = tokenLetters[n.Int64()]
	}
	return string(b), nil
}

// simpleToken returns the token that the record at z assigns. The zxid at its end tells a server
// whether it has already applied that record.
func simpleToken(prefix string, z proto.Zxid) string {
	return prefix + "." + strconv.FormatInt(int64(z), 10)
}

// tokenZxid returns the zxid of the record that assigned a simple token.
func tokenZxid(token string) (proto.Zxid, bool) {
	_, end, _ := strings.Cut(token, ".")
	z, err := strconv.ParseInt(end, 10, 64)
	return proto.Zxid(z), err == nil && z > 0
}

// tokens are the valid simple tokens. They are the same on all servers of an ensemble, except for
// the times of their last use.
type tokens struct {
	ttl time.Duration // counts from the last use of a token
	now func() time.Time

	mu    sync.Mutex
	users map[string]*login // by token
	swept time.Time         // last removal of expired tokens
}

type login struct {
	user string
	used time.Time
}

func (t *tokens) assign(token, user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	if t.users == nil {
		t.users = map[string]*login{}
	}
	if now.Sub(t.swept) > t.ttl/10 {
		t.swept = now
		for token, l := range t.users {
			if now.Sub(l.used) > t.ttl {
				delete(t.users, token)
			}
		}
	}
	t.users[token] = &login{user: user, used: now}
}

// user returns the user of a token and resets the token's expiry.
func (t *tokens) user(token string) (string, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l, ok := t.users[token]
	now := t.now()
	if !ok || now.Sub(l.used) > t.ttl {
		return "", false
	}
	l.used = now
	return l.user, true
}

// invalidateUser removes all tokens of a user.
func (t *tokens) invalidateUser(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for token, l := range t.users {
		if l.user == user {
			delete(t.users, token)
		}
	}
}

func (t *tokens) invalidateAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.users)
}
