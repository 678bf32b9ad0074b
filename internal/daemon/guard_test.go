package daemon

import (
	"context"
	"net"
	"slices"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/status"
	"zebu/status/statustest"
)

// TestStartWarnsAboutAccess opens no port.
func TestStartWarnsAboutAccess(t *testing.T) {
	open := &guard.Guard{Policy: conf.AnonymousAllow}
	open.Inspect = func(_ context.Context, _ guard.Need, _ *guard.Visit, f *guard.Facts) error {
		f.AuthLevel = guard.Anonymous
		return nil
	}
	for ip, want := range map[string]int64{"0.0.0.0": 1, "127.0.0.1": 0} {
		core, logged := observer.New(zap.WarnLevel)
		d, report := Daemon{cfg: conf.Default(), log: zap.New(core)}, statustest.New().Report()
		d.reportOpenAdmin(report, open, &net.TCPAddr{IP: net.ParseIP(ip), Port: 8080})
		gauge := status.Gauge{Name: "zebu_admin_open", Value: want}
		if int64(logged.Len()) != want || !slices.Contains(report.Gauges(), gauge) {
			t.Errorf("%s: %v, %v", ip, logged.All(), report.Gauges())
		}
	}
}
