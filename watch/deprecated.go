package watch

import "zebu/proto"

// Fire is the former name of [Registry.Trigger].
//
// Deprecated: use [Registry.Trigger].
func (r *Registry) Fire(dst []ConnID, ev proto.EventType, path string) []ConnID {
	return r.Trigger(dst, ev, path)
}
