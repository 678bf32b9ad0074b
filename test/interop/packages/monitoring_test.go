package packages

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAlertRules(t *testing.T) {
	needInstalled(t, "promtool")
	run(t, "promtool", "test", "rules", "testdata/alerts_test.yml",
		"testdata/alerts_outage_test.yml")
}

// TestDashboardQueries lets Prometheus parse the queries as recording rules.
func TestDashboardQueries(t *testing.T) {
	needInstalled(t, "promtool")
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, source+"/dist/monitoring/dashboard.json")), &dashboard))
	rules := "groups:\n- name: dashboard\n  rules:\n"
	for i, panel := range dashboard.Panels {
		for j, target := range panel.Targets {
			rules += fmt.Sprintf("  - {record: panel_%d_%d, expr: %q}\n", i, j, target.Expr)
		}
	}
	file := t.TempDir() + "/rules.yml"
	write(t, file, strings.ReplaceAll(rules, "$__rate_interval", "5m"))
	run(t, "promtool", "check", "rules", file)
}
