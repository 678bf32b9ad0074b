package fault

import (
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// registerModel is the specification of one register. The input of an operation is a call.
var registerModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		c := input.(call)
		if c.kind == write {
			return true, c.value
		}
		return state == c.value, state
	},
}

// checkLinearizable searches for an order of each register's writes and fresh reads. It uses only
// values and times, and so is independent of the journal and of the checks of a history.
func checkLinearizable(calls []call) error {
	for r := range registers {
		got := porcupine.CheckOperationsTimeout(registerModel, operations(calls, r), time.Minute)
		if got != porcupine.Ok {
			return fmt.Errorf("porcupine: got %s for register %d, want %s", got, r, porcupine.Ok)
		}
	}
	return nil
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
