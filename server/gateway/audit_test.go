package gateway

import (
	"strings"
	"testing"

	"go.uber.org/zap"
)

// TestMethodsAreAuditedOrNot fails for a new method until auditedMethods has it.
func TestMethodsAreAuditedOrNot(t *testing.T) {
	s := &Server{Options: Options{Log: zap.NewNop()}}
	s.newGRPCServers(nil)
	for name := range s.calls.methods {
		if _, ok := auditedMethods[name[strings.LastIndexByte(name, '/')+1:]]; !ok {
			t.Errorf("add %s to auditedMethods", name)
		}
	}
}
