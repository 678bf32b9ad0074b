package conf

import (
	"math"
	"strconv"
	"strings"
)

// ClientLimits are the keys zebu.limit.* (docs/overload.md#limits).
type ClientLimits struct {
	AddressRequests, AddressBytes   Limit // in a second
	IdentityRequests, IdentityBytes Limit // in a second
	Ephemerals, Watches             Limit // of a session
}

// Limit is a limit for clients. The zero value is no limit.
type Limit struct {
	Max  int64
	Warn bool // a client that exceeds Max is only reported
}

// Names of the limits for clients.
const (
	AddressRequestsKey  = "zebu.limit.address.requestsPerSecond"
	AddressBytesKey     = "zebu.limit.address.bytesPerSecond"
	IdentityRequestsKey = "zebu.limit.identity.requestsPerSecond"
	IdentityBytesKey    = "zebu.limit.identity.bytesPerSecond"
	EphemeralsKey       = "zebu.limit.session.ephemerals"
	WatchesKey          = "zebu.limit.session.watches"
)

var clientLimitKeys = []keyDef{
	{name: AddressRequestsKey, scope: zebuKey, value: func(c *Config) value { return limitValue{&c.ClientLimits.AddressRequests} }},
	{name: AddressBytesKey, scope: zebuKey, value: func(c *Config) value { return limitValue{&c.ClientLimits.AddressBytes} }},
	{name: IdentityRequestsKey, scope: zebuKey, value: func(c *Config) value { return limitValue{&c.ClientLimits.IdentityRequests} }},
	{name: IdentityBytesKey, scope: zebuKey, value: func(c *Config) value { return limitValue{&c.ClientLimits.IdentityBytes} }},
	{name: EphemeralsKey, scope: zebuKey, value: func(c *Config) value { return limitValue{&c.ClientLimits.Ephemerals} }},
	{name: WatchesKey, scope: zebuKey, value: func(c *Config) value { return limitValue{&c.ClientLimits.Watches} }},
}

// limitValue is a number, which may follow warnPrefix.
type limitValue struct{ p *Limit }

const warnPrefix = "warn:"

func (v limitValue) set(text string) error {
	digits, warn := strings.CutPrefix(text, warnPrefix)
	n, err := parseInt(digits)
	if err != nil || n < 0 || n > math.MaxInt32 {
		return expected("a whole number from 0 to 2147483647, such as 1000, or warn:1000 to " +
			"only report clients that exceed it")
	}
	*v.p = Limit{Max: n, Warn: warn}
	return nil
}

func (v limitValue) String() string {
	if v.p.Warn {
		return warnPrefix + strconv.FormatInt(v.p.Max, 10)
	}
	return strconv.FormatInt(v.p.Max, 10)
}
