// Package userinput reads the times, durations, sizes, ids and paths that people type. It accepts
// them as zebu, other tools and clients print them
// (docs/reference/cli.md#times-sizes-ids-and-paths).
//
// An error says what was expected. The caller adds the flag and the text.
package userinput

import (
	"errors"
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// quantity matches a number and its unit at the beginning of a text.
var quantity = regexp.MustCompile(`^(\d+(?:\.\d+)?) *(\pL*) *`)

const day = 24 * time.Hour

var timeUnits = map[time.Duration][]string{
	time.Microsecond: {"us", "µs"},
	time.Millisecond: {"ms"},
	time.Second:      {"s", "sec", "secs", "second", "seconds"},
	time.Minute:      {"m", "min", "mins", "minute", "minutes"},
	time.Hour:        {"h", "hour", "hours"},
	day:              {"d", "day", "days"},
	7 * day:          {"w", "week", "weeks"},
}

var (
	errDuration = errors.New("expected a duration such as 500ms, 90m or 2d")
	errNoUnit   = errors.New("a number without a unit is ambiguous: add ms, s, m, h or d")
)

// Duration reads what [time.ParseDuration] does, and also texts such as "2d" and "4.2 s".
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var sum float64
	for {
		match := quantity.FindStringSubmatch(text)
		if match == nil {
			return 0, errDuration
		}
		if match[1] == text {
			return 0, errNoUnit
		}
		number, _ := strconv.ParseFloat(match[1], 64) // the pattern has checked it
		unit := timeUnit(match[2])
		sum += number * float64(unit)
		if unit == 0 || sum >= math.MaxInt64 {
			return 0, errDuration
		}
		text = text[len(match[0]):]
		if text == "" {
			return time.Duration(math.Round(sum)), nil
		}
	}
}

// timeUnit returns 0 for an unknown name.
func timeUnit(name string) time.Duration {
	for unit, names := range timeUnits {
		if slices.Contains(names, name) {
			return unit
		}
	}
	return 0
}

// Millis reads a number of milliseconds, or a [Duration].
func Millis(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	d, err := Duration(text)
	return d.Milliseconds(), err
}

var errSize = errors.New("expected a whole number of bytes, or a size such as 64KiB or 1.5MB")

// Size reads a number of bytes, which may have a unit.
func Size(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	match := quantity.FindStringSubmatch(text)
	if match == nil || match[0] != text || match[2] == "" {
		return 0, errSize
	}
	size, _ := strconv.ParseFloat(match[1], 64) // the pattern has checked it
	unit := strings.ToUpper(match[2])
	power := float64(strings.IndexByte("KMGT", unit[0]) + 1)
	switch suffix := unit[1:]; {
	case unit == "B", unit == "BYTES":
	case power == 0:
		return 0, errSize
	case suffix == "":
		return 0, fmt.Errorf("the unit is ambiguous: write %siB for a power of 1024, "+
			"or %sB for one of 1000", unit, unit)
	case suffix == "B":
		size *= math.Pow(1000, power)
	case suffix == "I", suffix == "IB":
		size *= math.Pow(1024, power)
	default:
		return 0, errSize
	}
	if size >= math.MaxInt64 {
		return 0, errSize
	}
	return int64(math.Round(size)), nil
}

// IDs returns the numbers for which an id can stand, or none if the text is no id. Servers print
// ids in hexadecimal, not always with 0x, and client libraries print them in decimal. So digits
// alone can have two meanings. The decimal one is then the first.
func IDs(text string) (ids []int64) {
	text = strings.ToLower(strings.TrimSpace(text))
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		ids = append(ids, n)
	} else if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		ids = append(ids, int64(n))
	}
	if n, err := strconv.ParseUint(strings.TrimPrefix(text, "0x"), 16, 64); err == nil {
		ids = append(ids, int64(n))
	}
	return slices.Compact(ids)
}

// ID is like [IDs] for a caller that cannot try both meanings. The id must not be negative.
func ID(text string) (int64, error) {
	ids := IDs(text)
	switch {
	case len(ids) == 0 || ids[0] < 0:
		return 0, errors.New("expected a number such as 0x30000001f")
	case len(ids) > 1:
		return 0, fmt.Errorf("digits alone are ambiguous: expected a number such as %#x if they "+
			"are decimal, or %#x if they are hexadecimal", ids[0], uint64(ids[1]))
	}
	return ids[0], nil
}

// Path returns a path with one slash before each name, and none at the end.
//
// It is only for commands that read. In a script, "/app/$NAME" with an empty variable must not
// change /app.
func Path(text string) string { return path.Clean("/" + text) }

// BelowRoot returns the whole path for one that is relative to root, which may be "". It fails if
// the path begins with root, because it may then be the whole path already.
func BelowRoot(root, relative string) (string, error) {
	root = strings.TrimSuffix(root, "/")
	switch {
	case root == "":
		return relative, nil
	case relative == "/":
		return root, nil
	case !strings.HasPrefix(relative, "/"):
		return "", fmt.Errorf("path %q must start with /", relative)
	case strings.HasPrefix(relative+"/", root+"/"):
		return "", fmt.Errorf("with the chroot %s, the path %s is ambiguous: it can also mean %s",
			root, relative, root+relative)
	}
	return root + relative, nil
}
