package etcdflags

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"zebu/conf"
)

// etcd starts with many values that make no sense, and configurations have had them for years. This
// file replaces them with values that zebu can use, and warns.

// limit is the range of a number that zebu can use. A smaller number selects the default.
type limit struct {
	name        string
	least, most uint64
}

var limits = []limit{
	{"max-request-bytes", 1, conf.MaxEtcdRequest},
	{"max-txn-ops", 1, math.MaxInt32},
	{"snapshot-count", 1, math.MaxInt32},
	{"max-learners", 0, math.MaxInt32},
	{"max-concurrent-streams", 0, math.MaxUint32},
	{"auth-token-ttl", 1, math.MaxUint32},
	{"self-signed-cert-validity", 1, 1000},
}

// The range of bcrypt's cost.
const minCost, maxCost = 4, 31

func (v *values) replaceUnusable() {
	for _, l := range limits {
		switch n := v.number(l.name); {
		case !v.has(l.name):
		case n < l.least:
			v.replace(l.name, "", "is not a usable limit, so the default applies")
		case n > l.most:
			most := strconv.FormatUint(l.most, 10)
			v.replace(l.name, most, "is more than zebu supports, so "+most+" applies")
		}
	}
	// The nearest cost is no substitute: with the highest one, a login takes days.
	if cost := v.number("bcrypt-cost"); cost < minCost || cost > maxCost {
		v.replace("bcrypt-cost", "",
			fmt.Sprintf("is not from %d to %d, so the default applies", minCost, maxCost))
	}
	if strings.HasPrefix(v.text("quota-backend-bytes"), "-") {
		v.setValue("quota-backend-bytes", "-1") // any negative number means no limit
	}
	if strings.HasPrefix(v.text("max-learners"), "-") {
		v.replace("max-learners", "", "is negative, so there is no limit")
	}
	if strings.HasPrefix(v.text("auth-token"), "simple,") {
		v.replace("auth-token", "simple", "has options, which simple tokens do not use")
	}
	v.replaceRetention()
}

// replaceRetention handles the retentions with which etcd starts, but hardly ever compacts.
func (v *values) replaceRetention() {
	const name, never = "auto-compaction-retention", "so the history is never compacted"
	byRevision := strings.EqualFold(v.text("auto-compaction-mode"), "revision")
	if hours, err := strconv.ParseInt(v.text(name), 10, 64); err == nil {
		if !byRevision && hours > math.MaxInt64/int64(time.Hour) {
			v.replace(name, "", "is a number of hours, "+never+
				". For revisions, set --auto-compaction-mode=revision")
		}
		return
	}
	switch d, err := time.ParseDuration(v.text(name)); {
	case err != nil: // package conf reports it
	case d < 0:
		v.replace(name, "", "is negative, "+never)
	case byRevision:
		revisions := strconv.FormatInt(d.Nanoseconds(), 10)
		v.replace(name, revisions, "is a duration, but the mode is revision. As in etcd, "+revisions+
			" revisions are kept. For a duration, set --auto-compaction-mode=periodic")
	}
}

// replace changes the value of a flag, with a warning. An empty value selects the default.
func (v *values) replace(name, value, why string) {
	v.warnAs(conf.Minor, name, v.text(name)+" "+why)
	v.setValue(name, value)
}

func (v *values) setValue(name, value string) {
	if value == "" {
		delete(v.given, name)
		return
	}
	v.given[name] = conf.Setting{Value: value, Source: v.given[name].Source}
}
