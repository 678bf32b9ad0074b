package audit

import "context"

// Caller says who has sent a request.
type Caller struct {
	User string // names, separated by commas
	IP   string
}

// WithUser returns the caller with a further name, unless that is empty.
func (c Caller) WithUser(name string) Caller {
	switch {
	case c.User == "":
		c.User = name
	case name != "":
		c.User += "," + name
	}
	return c
}

type callerKey struct{}

// WithCaller returns a context for calls inside the process that are made for c.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of [WithCaller], or the zero value.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
