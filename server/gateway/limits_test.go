package gateway

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
)

func TestOnlyOrderedLimitsDelayTheirRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := conf.ClientLimits{AddressRequests: conf.Limit{Max: 2}}
		l := clientlimit.New(limits, new(metrics.Registry), nil)
		flooder := adminaction.Client{Address: "10.0.0.7"}
		l.Obey([]adminaction.Limit{{Client: flooder, Rates: adminaction.Rates{Requests: 1}, Until: 1}}, 0)
		for ip, want := range map[string]time.Duration{"10.0.0.7": clientlimit.MaxDelay, "10.0.0.8": 0} {
			rates := l.Client(clientlimit.Who{IDs: []proto.ID{{Scheme: "ip", ID: ip}}})
			rates.Admit(1000, 0, clientlimit.NeverRefuse)
			begin := time.Now()
			err := awaitRate(t.Context(), rates, &pb.PutRequest{}, clientlimit.MaxDelay)
			assert.ErrorIs(t, err, rpctypes.ErrGRPCRequestTooManyRequests, ip)
			assert.Equal(t, want, time.Since(begin), ip)
		}
	})
}
