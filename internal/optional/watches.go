package optional

import "context"

// WatchBudget is what a gateway tells a stream of watches, in the context of Next.
type WatchBudget struct {
	// Reserve waits for memory for the next response. The stream calls it before it reads previous
	// values that it could not keep.
	Reserve func(ctx context.Context, bytes int) error
	// MaxJSON is the size of the largest response that can be converted to JSON; 0 for gRPC. A
	// watch is cancelled at a larger one, unless that is sent in fragments.
	MaxJSON int
}

type watchBudgetKey struct{}

// WithWatchBudget returns a context for Next.
func WithWatchBudget(ctx context.Context, b WatchBudget) context.Context {
	return context.WithValue(ctx, watchBudgetKey{}, b)
}

// WatchBudgetOf returns what [WithWatchBudget] has stored, or the zero value.
func WatchBudgetOf(ctx context.Context) WatchBudget {
	b, _ := ctx.Value(watchBudgetKey{}).(WatchBudget)
	return b
}
