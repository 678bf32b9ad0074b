// Package watchbudget has the sizes on which the gateway and the key space agree, so that they can
// limit the memory of watch responses together.
//
// A stream of watches counts the memory of a response until the next call of Next. So a gateway
// calls Next only when its client has read all responses, except a few small ones.
package watchbudget

const (
	// SmallResponse is the size up to which a response never waits for memory.
	SmallResponse = 32 << 10
	// LargeValue is the size from which a gateway sends a value without copying it.
	LargeValue = 1 << 10
)

// JSON describes the conversion of a stream's responses to JSON. It is zero for gRPC.
type JSON struct {
	// MaxSize is the size of the largest response that can be converted. A watch is cancelled at a
	// larger one, unless that is sent in fragments.
	MaxSize int
	// Copies is the memory of the conversion, as a multiple of the response's size.
	Copies int
}
