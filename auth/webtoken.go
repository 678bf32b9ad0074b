package auth

import (
	"context"
	"fmt"
	"os"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/server/v3/auth"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/metadata"

	"zebu/internal/sys/textfile"
	"zebu/mvcc"
)

// webTokens creates and checks JSON web tokens with etcd's code. A token contains the name of the
// user, the revision and the time of expiry. etcd's code can be called only through an auth store,
// so each token is signed through a temporary store that contains only this user and revision.
type webTokens struct {
	provider etcd.TokenProvider
	reader   etcd.AuthStore
}

// checkKeyFiles refuses the options of tokens if they name a huge file. etcd's code reads the files
// whole, and reports all other errors.
func checkKeyFiles(options string) error {
	for option := range strings.SplitSeq(options, ",") {
		name, file, _ := strings.Cut(option, "=")
		if name != "pub-key" && name != "priv-key" {
			continue
		}
		if info, err := os.Stat(file); err == nil && info.Size() > textfile.MaxSize {
			return fmt.Errorf("%s: %w", file, &textfile.TooLargeError{Limit: textfile.MaxSize})
		}
	}
	return nil
}

func newWebTokens(provider etcd.TokenProvider) (*webTokens, error) {
	w := &webTokens{provider: provider}
	var err error
	w.reader, err = w.storeOf(nil, 1)
	return w, err
}

func (w *webTokens) storeOf(u *authpb.User, revision uint64) (etcd.AuthStore, error) {
	scratch, err := mvcc.Open(&mvcc.Memory{}, mvcc.Options{})
	if err != nil {
		return nil, err
	}
	r := records{scratch}
	r.SetAuth(StateKey, State{Enabled: true, Revision: revision}.Encode())
	if u != nil {
		r.UnsafePutUser(u)
	}
	return etcd.NewAuthStore(nil, r, w.provider, bcrypt.MinCost), nil
}

// sign creates a token. It fails on a server that has no private key.
func (w *webTokens) sign(ctx context.Context, user string, revision uint64) (string, error) {
	store, err := w.storeOf(&authpb.User{Name: []byte(user)}, revision)
	if err != nil {
		return "", fmt.Errorf("sign a token: %w", err)
	}
	response, err := store.Authenticate(ctx, user, "")
	if err != nil {
		return "", err
	}
	return response.Token, nil
}

// verify checks a token and returns its user and revision.
func (w *webTokens) verify(
	ctx context.Context, token string,
) (user string, revision uint64, ok bool) {
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(rpctypes.TokenFieldNameGRPC, token))
	info, err := w.reader.AuthInfoFromCtx(ctx)
	if err != nil || info == nil {
		return "", 0, false
	}
	return info.Username, info.Revision, true
}
