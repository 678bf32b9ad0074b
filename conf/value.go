package conf

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// value converts a field of a [Config] from and to text. The error of set says what was expected.
// It does not contain the text, which can be a secret.
type value interface {
	set(text string) error
	String() string
}

// expected is an error of set that describes the expected text.
type expected string

func (e expected) Error() string { return "expected " + string(e) }

// number is the type of an integer field.
type number interface{ ~int | ~int32 | ~int64 }

// intValue is an integer between min and max. The field contains the number multiplied by unit.
type intValue[T number] struct {
	p        *T
	min, max int64
	unit     int64
}

func (v intValue[T]) set(text string) error {
	n, err := parseInt(text)
	if err != nil || n < v.min || n > v.max {
		if v.max >= math.MaxInt32 && n <= v.max {
			return expected(fmt.Sprintf("a whole number, %d or more", v.min))
		}
		return expected(fmt.Sprintf("a whole number from %d to %d", v.min, v.max))
	}
	*v.p = T(n * v.unit)
	return nil
}

func (v intValue[T]) String() string { return strconv.FormatInt(int64(*v.p)/v.unit, 10) }

// parseInt parses a decimal number, or a hexadecimal one with the prefix 0x. Java's properties
// allow both.
func parseInt(text string) (int64, error) {
	sign, digits := "", strings.TrimPrefix(text, "+")
	if d, ok := strings.CutPrefix(text, "-"); ok {
		sign, digits = "-", d
	}
	if hex, ok := strings.CutPrefix(strings.ToLower(digits), "0x"); ok {
		return strconv.ParseInt(sign+hex, 16, 64)
	}
	return strconv.ParseInt(sign+digits, 10, 64)
}

// intAtLeast returns an integer value of at least min.
func intAtLeast[T number](p *T, min int64) value {
	return intValue[T]{p, min, math.MaxInt32, 1}
}

// multipleOf returns an integer value that is multiplied by unit.
func multipleOf[T number](p *T, min, unit int64) value {
	return intValue[T]{p, min, math.MaxInt64 / unit, unit}
}

// millis returns a duration value of at least min milliseconds.
func millis(p *time.Duration, min int64) value {
	return multipleOf(p, min, int64(time.Millisecond))
}

// intervalValue is a time in hours, or in another unit that follows the number, as in ZooKeeper
// 3.10.
type intervalValue struct{ p *time.Duration }

var intervalUnits = []struct {
	suffix string
	unit   time.Duration
}{
	{"ms", time.Millisecond},
	{"s", time.Second},
	{"m", time.Minute},
	{"h", time.Hour},
	{"d", 24 * time.Hour},
}

func (v intervalValue) set(text string) error {
	digits, unit := strings.ToLower(text), time.Hour
	for _, u := range intervalUnits {
		if number, ok := strings.CutSuffix(digits, u.suffix); ok {
			digits, unit = number, u.unit
			break
		}
	}
	n, err := parseInt(digits)
	if err != nil || n > math.MaxInt64/int64(unit) || n < math.MinInt64/int64(unit) {
		return expected("a whole number of hours, or one with a unit: ms, s, m, h or d")
	}
	*v.p = time.Duration(n) * unit
	return nil
}

func (v intervalValue) String() string {
	if *v.p%time.Hour == 0 {
		return strconv.FormatInt(int64(*v.p/time.Hour), 10)
	}
	for i := range intervalUnits {
		if u := intervalUnits[len(intervalUnits)-1-i]; *v.p%u.unit == 0 {
			return strconv.FormatInt(int64(*v.p/u.unit), 10) + u.suffix
		}
	}
	return v.p.String()
}

// floatValue is a number that is not negative.
type floatValue struct{ p *float64 }

func (v floatValue) set(text string) error {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || f < 0 || math.IsInf(f, 0) || math.IsNaN(f) {
		return expected("a number, 0 or more")
	}
	*v.p = f
	return nil
}

func (v floatValue) String() string { return strconv.FormatFloat(*v.p, 'g', -1, 64) }

// boolValue is "true" or "false". Case does not matter.
type boolValue struct{ p *bool }

func (v boolValue) set(text string) error {
	switch strings.ToLower(text) {
	case "true":
		*v.p = true
	case "false":
		*v.p = false
	default:
		return expected("true or false")
	}
	return nil
}

func (v boolValue) String() string { return strconv.FormatBool(*v.p) }

// propertyBool is a boolean that ZooKeeper reads from a Java system property. For ZooKeeper, any
// text except "true" means false. Words such as "yes", which it would misunderstand, are errors
// here.
type propertyBool struct{ p *bool }

func (v propertyBool) set(text string) error {
	if meansNo(text) {
		text = "false"
	}
	return boolValue(v).set(text)
}

func (v propertyBool) String() string { return strconv.FormatBool(*v.p) }

func meansNo(text string) bool {
	return slices.Contains([]string{"no", "false", "off", "0"}, strings.ToLower(text))
}

func meansYes(text string) bool {
	return slices.Contains([]string{"yes", "true", "on", "1"}, strings.ToLower(text))
}

// yesNoValue is one of the three booleans for which ZooKeeper uses "yes" and "no". ZooKeeper
// compares the text with only one of the two words. Any other text means the opposite, which is the
// safe choice for all three.
type yesNoValue struct {
	p      *bool
	safe   bool   // the meaning of any other text
	effect string // of that meaning
}

// surprise is an error of set for a text that is used, but probably not as its author expects.
type surprise string

func (e surprise) Error() string { return string(e) }

func (v yesNoValue) set(text string) error {
	*v.p = text == "yes" || (v.safe && text != "no")
	isAsWritten := (*v.p && meansYes(text)) || (!*v.p && meansNo(text))
	if !isAsWritten {
		return surprise(fmt.Sprintf("%q means %v, as in ZooKeeper, so %s", text, v, v.effect))
	}
	return nil
}

func (v yesNoValue) String() string {
	if *v.p {
		return "yes"
	}
	return "no"
}

// textValue is any text.
type textValue struct{ p *string }

func (v textValue) set(text string) error { *v.p = text; return nil }
func (v textValue) String() string        { return *v.p }

// pathValue is any text that is not empty.
type pathValue struct{ p *string }

func (v pathValue) set(text string) error {
	if text == "" {
		return expected("a path")
	}
	*v.p = text
	return nil
}

func (v pathValue) String() string { return *v.p }

// enumValue is one of several words. Case does not matter.
type enumValue struct {
	p       *string
	words   []string
	aliases map[string]string // other names for words; the keys are lower case
}

func (v enumValue) set(text string) error {
	if word, ok := v.aliases[strings.ToLower(text)]; ok {
		text = word
	}
	for _, w := range v.words {
		if strings.EqualFold(text, w) {
			*v.p = w
			return nil
		}
	}
	return expected("one of " + quoteAll(v.words))
}

func (v enumValue) String() string { return *v.p }

// choiceValue is a boolean with its own words for false and true. Case does not matter.
type choiceValue struct {
	p       *bool
	off, on string
}

func (v choiceValue) set(text string) error {
	switch {
	case strings.EqualFold(text, v.on):
		*v.p = true
	case strings.EqualFold(text, v.off):
		*v.p = false
	default:
		return expected(v.off + " or " + v.on)
	}
	return nil
}

func (v choiceValue) String() string {
	if *v.p {
		return v.on
	}
	return v.off
}

// listValue is a list of words separated by commas.
type listValue struct{ p *[]string }

func (v listValue) set(text string) error {
	*v.p = nil
	for w := range strings.SplitSeq(text, ",") {
		w = strings.TrimSpace(w)
		if w != "" {
			*v.p = append(*v.p, w)
		}
	}
	return nil
}

func (v listValue) String() string { return strings.Join(*v.p, ",") }

// portValue is the port of an address. Setting the port also marks the address as set.
type portValue struct{ p *HostPort }

func (v portValue) set(text string) error {
	n, err := parseInt(text)
	if err != nil || n < 0 || n > math.MaxUint16 {
		return expected("a port number from 0 to 65535")
	}
	v.p.Port, v.p.set = int(n), true
	return nil
}

func (v portValue) String() string {
	if !v.p.set {
		return ""
	}
	return strconv.Itoa(v.p.Port)
}

// noPortValue is a port, or -1 if there is none.
type noPortValue struct{ portValue }

func (v noPortValue) set(text string) error {
	if text == "-1" {
		v.p.Port, v.p.set = 0, false
		return nil
	}
	return v.portValue.set(text)
}

// hostValue is the host of an address.
type hostValue struct{ p *HostPort }

func (v hostValue) set(text string) error {
	if text == "" {
		v.p.Host = "127.0.0.1" // like Java's InetAddress
		return nil
	}
	host := strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	if host == "" || strings.ContainsAny(host, " \t/[]") {
		return expected("a host name or an IP address without a port")
	}
	if strings.Count(host, ":") == 1 {
		return expected("a host name or an IP address; the port has its own key")
	}
	v.p.Host = host
	return nil
}

func (v hostValue) String() string { return v.p.Host }

// anyFloat is a number, which can be negative.
type anyFloat struct{ p *float64 }

func (v anyFloat) set(text string) error {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
		return expected("a number")
	}
	*v.p = f
	return nil
}

func (v anyFloat) String() string { return strconv.FormatFloat(*v.p, 'g', -1, 64) }

// urlPathValue is the path of a URL.
type urlPathValue struct{ p *string }

func (v urlPathValue) set(text string) error {
	if !strings.HasPrefix(text, "/") || strings.ContainsAny(text, " \t?#") {
		return expected("a path that starts with a slash")
	}
	*v.p = text
	return nil
}

func (v urlPathValue) String() string { return *v.p }

// metricsClass is the class name of a metrics provider. The field is true for the Prometheus
// provider.
type metricsClass struct{ p *bool }

const (
	defaultMetrics    = "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider"
	nullMetrics       = "org.apache.zookeeper.metrics.impl.NullMetricsProvider"
	prometheusMetrics = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
)

func (v metricsClass) set(text string) error {
	switch text {
	case prometheusMetrics:
		*v.p = true
	case defaultMetrics, nullMetrics:
		*v.p = false
	default:
		classes := []string{defaultMetrics, nullMetrics, prometheusMetrics}
		return expected("one of " + quoteAll(classes))
	}
	return nil
}

func (v metricsClass) String() string {
	if *v.p {
		return prometheusMetrics
	}
	return defaultMetrics
}

// onlyValue accepts a single text and stores nothing.
type onlyValue string

func (v onlyValue) set(text string) error {
	if strings.TrimLeft(text, "+0") != string(v) {
		return expected(string(v) + ", the only supported value")
	}
	return nil
}

func (v onlyValue) String() string { return string(v) }

func quoteAll(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = strconv.Quote(w)
	}
	return strings.Join(quoted, ", ")
}
