// Package fault tests that acknowledged writes survive when servers are killed, suspended and
// disconnected.
//
// This package only tests zebu, and is not meant for other modules.
package fault
