package etcdcalls

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestMarginIsShortOnlyAfterLeadersThatAskAQuorum(t *testing.T) {
	type service struct {
		at         proto.Millis
		epoch      proto.Epoch
		asksQuorum bool
	}
	const now, long = 100_000, 14_000
	for name, tt := range map[string]struct {
		before []service
		epoch  proto.Epoch
		want   proto.Millis
	}{
		"the first epoch":      {nil, 1, minMargin},
		"after a restart":      {nil, 5, long},
		"a known leader":       {[]service{{0, 4, true}}, 5, minMargin},
		"no quorum asked":      {[]service{{0, 4, false}}, 5, long},
		"a leader in between":  {[]service{{0, 3, true}}, 5, long},
		"none asked before":    {[]service{{0, 3, false}, {now - 3000, 4, true}}, 5, long - 3000},
		"only a link was lost": {[]service{{0, 4, true}, {now - 1, 4, true}}, 5, minMargin},
	} {
		m := newLeaseMargin(Options{Tick: 2000, SyncLimit: 5})
		require.EqualValues(t, long, m.at(now), "a standalone server")
		for _, s := range tt.before {
			m.enter(s.at, s.epoch, s.asksQuorum)
		}
		m.enter(now, tt.epoch, true)
		assert.Equal(t, tt.want, m.at(now), name)
	}
}
