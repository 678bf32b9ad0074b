package etcdmetrics

import "context"

type repeatKey struct{}

// AsRepeat marks a further attempt of a proposal or a read. Its failure has been counted already.
func AsRepeat(ctx context.Context) context.Context {
	return context.WithValue(ctx, repeatKey{}, true)
}

// IsRepeat reports whether ctx comes from [AsRepeat].
func IsRepeat(ctx context.Context) bool { return ctx.Value(repeatKey{}) != nil }
