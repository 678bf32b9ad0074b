package fault

import (
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkLinearizable searches for an order of each register's writes and fresh reads. It uses only
// values and times, and so is independent of the journal and of the checks of a history.
func checkLinearizable(calls []call) error {
	for r := range registers {
		ops := operations(calls, r)
		got := porcupine.CheckOperationsTimeout(registerModel(ops), ops, time.Minute)
		if got != porcupine.Ok {
			return fmt.Errorf("porcupine: got %s for register %d, want %s", got, r, porcupine.Ok)
		}
	}
	return nil
}

// registerModel returns the specification of a register. The input of an operation is a call.
//
// No value is written twice, so all reads of a value must come before the next write. The model
// refuses an earlier write at once. Otherwise the search would try each subset of the concurrent
// writes before it noticed, and pipelines have dozens of them.
func registerModel(ops []porcupine.Operation) porcupine.Model {
	type state struct {
		value     string
		readsLeft int
	}
	reads := map[string]int{} // by value
	for _, op := range ops {
		if c := op.Input.(call); c.isRead() {
			reads[c.value]++
		}
	}
	return porcupine.Model{
		Init: func() any { return state{"", reads[""]} },
		Step: func(before, input, _ any) (bool, any) {
			s, c := before.(state), input.(call)
			if c.isRead() {
				return c.value == s.value, state{s.value, s.readsLeft - 1}
			}
			return s.readsLeft == 0, state{c.value, reads[c.value]}
		},
	}
}

// operations returns the writes and fresh reads of a register. A write without a reply is left out
// if no client has read its value. Otherwise it has happened before the first such read returned.
func operations(calls []call, register int) (ops []porcupine.Operation) {
	firstRead := map[string]int64{} // by value
	for _, c := range calls {
		if !c.isRead() || c.answered == never {
			continue
		}
		if at, ok := firstRead[c.value]; !ok || c.answered < at {
			firstRead[c.value] = c.answered
		}
	}
	for _, c := range calls {
		if at, wasRead := firstRead[c.value]; wasRead && c.kind == write && c.answered == never {
			c.answered = at
		}
		isOrdered := c.kind == write || c.kind == freshRead
		if isOrdered && c.register == register && c.answered != never {
			ops = append(ops, porcupine.Operation{Input: c, Call: c.sent, Return: c.answered})
		}
	}
	return ops
}
