package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// opKind is an operation that the generator can send.
type opKind int

const (
	opGet opKind = iota
	opSet
	opCreate
	opDelete
	opChildren
	opExists
	opKinds int = iota
)

var opKindNames = [opKinds]string{"get", "set", "create", "delete", "children", "exists"}

func (k opKind) String() string { return opKindNames[k] }

// Mix is a set of operations with weights. It implements pflag.Value. The zero value has no
// operations.
type Mix struct {
	weight [opKinds]int
	total  int
}

// only returns a mix with one operation.
func only(k opKind) Mix {
	var m Mix
	m.weight[k], m.total = 1, 1
	return m
}

// mustMix parses a mix and panics if it is not valid.
func mustMix(s string) Mix {
	var m Mix
	if err := m.Set(s); err != nil {
		panic(err)
	}
	return m
}

// Set parses a mix such as "get=90,set=10". The default weight is 1.
func (m *Mix) Set(s string) error {
	var parsed Mix
	for part := range strings.SplitSeq(s, ",") {
		name, number, weighted := strings.Cut(strings.TrimSpace(part), "=")
		weight := 1
		if weighted {
			w, err := strconv.ParseUint(number, 10, 20)
			if err != nil {
				return fmt.Errorf("weight of %q: %q is not a number from 0 to %d",
					name, number, 1<<20-1)
			}
			weight = int(w)
		}
		k, err := kindOf(name)
		if err != nil {
			return err
		}
		parsed.weight[k] += weight
		parsed.total += weight
	}
	if parsed.total == 0 {
		return fmt.Errorf("mix %q: all weights are 0", s)
	}
	*m = parsed
	return nil
}

func kindOf(name string) (opKind, error) {
	for k, n := range opKindNames {
		if n == name {
			return opKind(k), nil
		}
	}
	return 0, fmt.Errorf("unknown operation %q, expected one of %s",
		name, strings.Join(opKindNames[:], " "))
}

// String returns m in the format of Set.
func (m *Mix) String() string {
	var parts []string
	for k, w := range m.weight {
		if w > 0 {
			parts = append(parts, fmt.Sprintf("%v=%d", opKind(k), w))
		}
	}
	return strings.Join(parts, ",")
}

// Type returns the type of the flag for the help text.
func (m *Mix) Type() string { return "mix" }

// pick returns a random operation of m, which must not be empty. It uses no random number if m has
// only one operation.
func (m *Mix) pick(rng *rand.PCG) opKind {
	n := 0
	if m.total > 1 {
		n = int(rng.Uint64() % uint64(m.total))
	}
	for k, w := range m.weight {
		if n < w {
			return opKind(k)
		}
		n -= w
	}
	return opGet
}
