// Package switches is what mutated code calls to learn which mutations are active. It imports
// nothing of zebu, so that every package can be mutated.
package switches

import (
	"fmt"
	"os"
	"reflect"
	"sync/atomic"
)

// A mutation may hang or exhaust the memory, so each run of a test is a process of its own.
const (
	// ActiveVariable is the environment variable with one digit per mutation: 1 if it is active.
	ActiveVariable = "ZEBU_MUTATIONS"
	// ReachedVariable names an existing file. The process appends the number of each mutation whose
	// code it runs.
	ReachedVariable = "ZEBU_MUTATIONS_REACHED"
)

var (
	active  = os.Getenv(ActiveVariable)
	reached = make([]atomic.Bool, len(active))
	// Without the file, mutations count as not reached, and therefore as not found.
	reachedFile, _ = os.OpenFile(os.Getenv(ReachedVariable), os.O_WRONLY|os.O_APPEND, 0)
)

// On reports whether the mutation with this number is active.
func On(number int) bool {
	if number >= len(active) {
		return false
	}
	if !reached[number].Load() && !reached[number].Swap(true) {
		_, _ = fmt.Fprintln(reachedFile, number)
	}
	return active[number] == '1'
}

// Choose returns wrong if the mutation is active, and otherwise right.
func Choose[T any](active bool, wrong, right T) T {
	if active {
		return wrong
	}
	return right
}

// Copy returns a clone of value, or value itself if the mutation is active.
func Copy[T any](active bool, clone func(T) T, value T) T {
	if active {
		return value
	}
	return clone(value)
}

// Drop returns the function f. If the mutation is active, it returns one that does nothing, and has
// zero values as its results.
func Drop[F any](active bool, f F) F {
	if !active {
		return f
	}
	signature := reflect.TypeFor[F]()
	return makeFunc[F](func([]reflect.Value) (results []reflect.Value) {
		for result := range signature.Outs() {
			results = append(results, reflect.Zero(result))
		}
		return results
	})
}

// Pass returns the permission check f. If the mutation is active, the check keeps its side effects,
// but its last result is true, or a nil error.
func Pass[F any](active bool, f F) F {
	if !active {
		return f
	}
	return makeFunc[F](func(arguments []reflect.Value) []reflect.Value {
		results := call(f, arguments)
		verdict := &results[len(results)-1]
		if verdict.Kind() == reflect.Bool {
			*verdict = reflect.ValueOf(true)
		} else {
			*verdict = reflect.Zero(verdict.Type())
		}
		return results
	})
}

// IgnoreError returns the function f, whose error is nil if the mutation is active. It calls
// isActive only after a failure, so only tests that make f fail reach the mutation.
func IgnoreError[F any](isActive func() bool, f F) F {
	return makeFunc[F](func(arguments []reflect.Value) []reflect.Value {
		results := call(f, arguments)
		if err := &results[len(results)-1]; !err.IsNil() && isActive() {
			*err = reflect.Zero(err.Type())
		}
		return results
	})
}

// call passes on the arguments that the body of a makeFunc has got.
func call(f any, arguments []reflect.Value) []reflect.Value {
	function := reflect.ValueOf(f)
	if function.Type().IsVariadic() {
		return function.CallSlice(arguments)
	}
	return function.Call(arguments)
}

func makeFunc[F any](body func([]reflect.Value) []reflect.Value) F {
	f, _ := reflect.TypeAssert[F](reflect.MakeFunc(reflect.TypeFor[F](), body))
	return f
}
