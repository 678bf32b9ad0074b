package optional

import "context"

// A stream of watches counts the memory of a response until the next call of Next. So a gateway
// calls Next only when its client has read all responses, except a few small ones.
const (
	// SmallWatchResponse is the size up to which a response never waits for memory.
	SmallWatchResponse = 32 << 10
	// LargeWatchValue is the size from which a gateway sends a value without copying it.
	LargeWatchValue = 1 << 10
)

// CountedWatches are gateway.Watches that limit the memory of all streams together.
type CountedWatches interface {
	// Holdings returns about how many bytes the end of this stream would free, how many all streams
	// hold or wait for beyond their limit, and whether this one lacks memory. It may be called at
	// any time, and never hangs.
	Holdings() (own, excess int64, lacks bool)
}

// WatchBudget is what a gateway tells a stream of watches, in the context of Next. It is zero for
// gRPC.
type WatchBudget struct {
	// MaxJSON is the size of the largest response that can be converted to JSON. A watch is
	// cancelled at a larger one, unless that is sent in fragments.
	MaxJSON int
	// Copies is the memory of that conversion, as a multiple of the response's size.
	Copies int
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
