// Package fault tests that acknowledged writes survive when servers are killed, suspended and
// disconnected. Its chaos runs overlap such faults, and check what docs/reference/consistency.md
// guarantees.
package fault
