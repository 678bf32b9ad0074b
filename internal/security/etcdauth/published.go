package etcdauth

import (
	"context"
	"crypto/sha256"
	"encoding/base64"

	"go.etcd.io/etcd/api/v3/authpb"
)

// published is what callers without the Store's lock know about users and roles.
type published struct {
	State
	passwords map[string]string // the result of passwordID, by user
	current   context.Context   // ends when a newer one is published
	outdate   context.CancelFunc
}

func (k *Keeper) publish(s State, users []*authpb.User) {
	p := &published{State: s, passwords: map[string]string{}}
	for _, u := range users {
		p.passwords[string(u.Name)] = passwordID(u.Password)
	}
	p.current, p.outdate = context.WithCancel(context.Background())
	if old := k.state.Swap(p); old != nil {
		old.outdate()
	}
}

// passwordID identifies the hash of a password. It does not help to guess the password, because it
// does not reveal the hash's random salt.
func passwordID(hash []byte) string {
	sum := sha256.Sum256(hash)
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// Revision implements gateway.Authenticator.
func (a *Authenticator) Revision() (uint64, context.Context) {
	p := a.keeper.state.Load()
	if !p.Enabled {
		return 0, p.current
	}
	return p.Revision, p.current
}

// PasswordID implements gateway.Authenticator.
func (a *Authenticator) PasswordID(user string) string {
	return a.keeper.state.Load().passwords[user]
}
