package clientlimit

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/proto"
	"zebu/proto/adminaction"
)

func TestOrderedLimitEndsWithoutALeader(t *testing.T) {
	l := New(conf.ClientLimits{}, &metrics.Registry{}, nil)
	from := func(ip string) *Client { return l.Client(Who{IDs: []proto.ID{{Scheme: "ip", ID: ip}}}) }
	limits := []adminaction.Limit{
		{Client: adminaction.Client{Address: "10.0.0.7"}, Rates: adminaction.Rates{Requests: 5}, Until: 1000},
	}
	l.Obey(limits, 0)
	limited := from("10.0.0.7")
	assert.Len(t, limited.accounts, 1)
	assert.Empty(t, from("10.0.0.8").accounts)
	l.Obey(limits, 999)
	assert.True(t, limited.IsCurrent(), "the client is current before the end")
	l.Obey(limits, 1000)
	assert.False(t, limited.IsCurrent(), "the client is current after the end")
	assert.False(t, l.HasRates(), "there are rates after the end")
}

func TestOrderedLimitAppliesToItsClient(t *testing.T) {
	ids := []proto.ID{
		{Scheme: "ip", ID: "10.0.0.7"},
		{Scheme: "digest", ID: "alice:hash"},
		{Scheme: "sasl", ID: "alice"},
		{Scheme: "etcd", ID: "alice"},
		{Scheme: "x509", ID: "CN=alice"},
		{Scheme: "etcd", ID: "bob"},
		{Scheme: "sasl", ID: "10.0.0.7"},
	}
	for who, want := range map[adminaction.Client][]proto.ID{
		{Address: "10.0.0.7"}:  ids[:1],
		{Identity: "alice"}:    ids[1:4],
		{Identity: "CN=alice"}: ids[3:5],
	} {
		for _, rates := range []adminaction.Rates{{Requests: 10}, {Bytes: 1000}} {
			l, _ := newLimiter(t, conf.ClientLimits{})
			l.Obey([]adminaction.Limit{{Client: who, Rates: rates, Until: 1000}}, 0)
			assert.Equal(t, who.Identity != "", l.HasIdentityRates(), "%v", who)
			var limited []proto.ID
			for _, id := range ids {
				c := l.Client(Who{IDs: []proto.ID{id}})
				c.admit(0, 50, 5000, MaxDelay) // for five seconds, of which one is the burst
				if wait, ok := c.admit(0, 1, 1, MaxDelay); !ok {
					limited = append(limited, id)
					assert.Equal(t, 4*time.Second, wait, "%v, %v", who, rates)
					assert.Equal(t, MaxDelay, c.RefusalDelay(), "%v, %v", who, rates)
				}
			}
			assert.Equal(t, want, limited, "%v, %v", who, rates)
		}
	}
}

func TestParseRequest(t *testing.T) {
	const rest = "&requests=5&for=1m"
	for query, want := range map[string]string{
		"address=/10.0.0.7:5123" + rest:                `"address":"10.0.0.7"`,
		"address=[::ffff:10.0.0.7]" + rest:             `"address":"10.0.0.7"`,
		"address=0:0:0:0:0:0:0:1" + rest:               `"address":"::1"`,
		"identity=a&bytes=1KiB&for=30d":                `{"bytesPerSecond":1024},"for":2592000000`,
		"identity=etcd:alice" + rest:                   `"identity":"alice"`,
		"address=app1" + rest:                          "expected one IP address",
		"address=10.0.0.0/8" + rest:                    "expected one IP address",
		"address=::1&identity=a" + rest:                "expected either",
		"identity=digest:a:secret" + rest:              "the name alone",
		"identity=" + strings.Repeat("a", 1001) + rest: "at most 1000 bytes",
		"identity=a&for=1m":                            "expected a request limit",
		"identity=a&requests=0&for=1m":                 "at least 1",
		"identity=a&bytes=0&for=1m":                    "expected a size",
		"identity=a&bytes=much&for=1m":                 "expected a size",
		"identity=a&requests=5&for=0s":                 "expected a duration",
		"identity=ip:10.0.0.7" + rest:                  `"address":"10.0.0.7"`,
		"address=0.0.0.0" + rest:                       "expected one IP address",
		"identity=a&requests=5":                        "expected a duration",
		"identity=a&requests=5&for=31d":                "expected a duration",
	} {
		fields, err := url.ParseQuery(query)
		require.NoError(t, err)
		r, err := ParseRequest(adminaction.SetLimit, fields.Get)
		got := adminaction.Encode(r)
		if err != nil {
			got = err.Error()
		}
		assert.Contains(t, got, want, query)
	}
}
