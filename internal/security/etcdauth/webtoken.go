package etcdauth

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/server/v3/auth"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/metadata"

	"zebu/internal/text/textfile"
	"zebu/mvcc"
)

// webTokens creates and checks JSON web tokens. They have etcd's claims, and passwordClaim, which
// etcd ignores. etcd's code validates the options and verifies the tokens.
type webTokens struct {
	reader etcd.AuthStore // etcd's code can be called only through an auth store
	method jwt.SigningMethod
	key    any // nil on a server that has no private key
	ttl    time.Duration
}

// passwordClaim is the name of the claim with the result of passwordID.
const passwordClaim = "zebu_password_id"

// claims are the contents of a web token, besides its time of expiry.
type claims struct {
	User     string
	Revision uint64
	Password string // "" if the token has no passwordClaim
}

// option returns the value of one of the options of tokens.
func option(options, name string) string {
	for o := range strings.SplitSeq(options, ",") {
		if value, ok := strings.CutPrefix(o, name+"="); ok {
			return value
		}
	}
	return ""
}

// checkKeyFiles refuses the options of tokens if they name a huge file. etcd's code reads the files
// whole, and reports all other errors.
func checkKeyFiles(options string) error {
	for _, file := range []string{option(options, "pub-key"), option(options, "priv-key")} {
		if info, err := os.Stat(file); err == nil && info.Size() > textfile.MaxSize {
			return fmt.Errorf("%s: %w", file, &textfile.TooLargeError{Limit: textfile.MaxSize})
		}
	}
	return nil
}

// newWebTokens takes the options from which the provider was made.
func newWebTokens(provider etcd.TokenProvider, options string) (*webTokens, error) {
	scratch, err := mvcc.Open(&mvcc.Memory{}, mvcc.Options{})
	if err != nil {
		return nil, err
	}
	scratch.SetAuth(StateKey, State{Enabled: true, Revision: 1}.Encode())
	w := &webTokens{
		reader: etcd.NewAuthStore(nil, records{scratch}, provider, bcrypt.MinCost),
		method: jwt.GetSigningMethod(option(options, "sign-method")),
		ttl:    etcd.DefaultTTL,
	}
	if ttl, err := time.ParseDuration(option(options, "ttl")); err == nil {
		w.ttl = ttl
	}
	if file := option(options, "priv-key"); file != "" {
		w.key, err = readSigningKey(file, w.method)
	}
	return w, err
}

func readSigningKey(file string, method jwt.SigningMethod) (any, error) {
	data, err := os.ReadFile(file)
	if err != nil || len(data) == 0 {
		return nil, err
	}
	switch method.(type) {
	case *jwt.SigningMethodHMAC:
		return data, nil
	case *jwt.SigningMethodECDSA:
		return jwt.ParseECPrivateKeyFromPEM(data)
	case *jwt.SigningMethodEd25519:
		return jwt.ParseEdPrivateKeyFromPEM(data)
	}
	return jwt.ParseRSAPrivateKeyFromPEM(data)
}

// sign creates a token. It fails on a server that has no private key.
func (w *webTokens) sign(c claims) (string, error) {
	if w.key == nil {
		return "", etcd.ErrVerifyOnly
	}
	return jwt.NewWithClaims(w.method, jwt.MapClaims{
		"username":    c.User,
		"revision":    c.Revision,
		"exp":         time.Now().Add(w.ttl).Unix(),
		passwordClaim: c.Password,
	}).SignedString(w.key)
}

// verify checks the signature and the expiry of a token, and returns its claims.
func (w *webTokens) verify(ctx context.Context, token string) (c claims, ok bool) {
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(rpctypes.TokenFieldNameGRPC, token))
	info, err := w.reader.AuthInfoFromCtx(ctx)
	if err != nil || info == nil {
		return c, false
	}
	all := jwt.MapClaims{}
	_, _, err = jwt.NewParser().ParseUnverified(token, all)
	password, _ := all[passwordClaim].(string)
	return claims{info.Username, info.Revision, password}, err == nil
}
