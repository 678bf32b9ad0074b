package userinput

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The layouts of a time consist of a date, a clock and a zone. Go accepts a fraction after the
// seconds, with a point or a comma.
var (
	dateLayouts = []string{
		"2006-01-02T%s",
		"2006-01-02 %s",
		"2006/01/02 %s",     // Go's package log
		"Mon 2006-01-02 %s", // systemd
		"Mon Jan 2 %s 2006", // date, and Java
		"Mon 2 Jan %s 2006", // date in other locales
		"Mon 2 Jan 2006 %s",
		"Mon, 2 Jan 2006 %s", // date -R, and HTTP
	}
	clockLayouts = []string{"15:04:05", "15:04", "3:04:05 PM"}
	zoneLayouts  = []string{
		"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07", " -0700 MST", zoneName,
	}
)

const zoneName = " MST"

// unixTime matches the seconds or the milliseconds since 1970, for the years 2001 to 2286.
var unixTime = regexp.MustCompile(`^@?(\d{10})(?:(\d{3})|\.(\d{1,9}))?$`)

// basicTime matches the basic format of ISO 8601, also after the number in the name of a backup.
var basicTime = regexp.MustCompile(`^(?:\d{6,}-)?(\d{8}T\d{6}Z)$`)

var errTime = errors.New("expected a time with its zone, such as 2026-03-01T14:30:00Z or " +
	"2026-03-01T15:30:00+01:00, or a duration such as 90m")

// Time reads a time, or a duration that stands for so long before now. As for journalctl, the
// duration can have a minus sign, and "today" and "yesterday" stand for dates.
//
// If the text has no zone, Time assumes that of now, and sets assumed. The caller must tell the
// user, because the text may come from a machine in another zone.
func Time(text string, now time.Time) (t time.Time, assumed bool, err error) {
	text = strings.Join(strings.Fields(strings.Trim(text, "[]")), " ")
	if text == "now" {
		return now, false, nil
	}
	if match := unixTime.FindStringSubmatch(text); match != nil {
		seconds, _ := strconv.ParseInt(match[1], 10, 64) // the pattern has checked both
		fraction, _ := time.ParseDuration("0." + match[2] + match[3] + "s")
		return time.Unix(seconds, 0).Add(fraction), false, nil
	}
	if match := basicTime.FindStringSubmatch(text); match != nil {
		if t, err := time.Parse("20060102T150405Z", match[1]); err == nil {
			return t, false, nil
		}
	}
	duration, hasSign := strings.CutPrefix(text, "-")
	if !hasSign {
		duration = strings.TrimSuffix(text, " ago")
	}
	switch ago, err := Duration(duration); {
	case errors.Is(err, errNoUnit):
		return t, false, err
	case err == nil && ago >= 0:
		return now.Add(-ago), false, nil
	}
	for back, day := range []string{"today", "yesterday"} {
		if len(text) >= len(day) && strings.EqualFold(text[:len(day)], day) {
			text = now.AddDate(0, 0, -back).Format(time.DateOnly) + text[len(day):]
		}
	}
	if t, ok := partialTime(text, now); ok {
		return t, true, nil
	}
	return wholeTime(text, now.Location())
}

func wholeTime(text string, local *time.Location) (_ time.Time, assumed bool, _ error) {
	for _, date := range dateLayouts {
		for _, clock := range clockLayouts {
			for _, zone := range zoneLayouts {
				t, err := time.ParseInLocation(fmt.Sprintf(date, clock+zone), text, local)
				if err != nil {
					continue
				}
				if zone == zoneName {
					err = checkZoneName(t, local)
				}
				return t, zone == "", err
			}
		}
	}
	return time.Time{}, false, errTime
}

// checkZoneName refuses the name of a foreign zone, which Go treats like UTC. Names such as CST and
// IST stand for several zones.
func checkZoneName(t time.Time, local *time.Location) error {
	name, _ := t.Zone()
	if t.Location() == local || name == "UTC" || name == "GMT" {
		return nil
	}
	return fmt.Errorf("the zone %s is ambiguous, because it is not this host's: replace it with "+
		"an offset such as +01:00", name)
}

// partialTime reads a date alone, which stands for its midnight. It also reads a time without a
// date or without a year, which stands for the latest such time.
func partialTime(text string, now time.Time) (time.Time, bool) {
	parse := func(layout, text string) (time.Time, bool) {
		t, err := time.ParseInLocation(layout, text, now.Location())
		return t, err == nil
	}
	for _, clock := range clockLayouts {
		for back := range 2 {
			date := now.AddDate(0, 0, -back).Format(time.DateOnly)
			if t, ok := parse(time.DateOnly+" "+clock, date+" "+text); ok && !t.After(now) {
				return t, true
			}
			year := strconv.Itoa(now.Year() - back)
			if t, ok := parse("2006 Jan 2 "+clock, year+" "+text); ok && !t.After(now) {
				return t, true
			}
		}
	}
	return parse(time.DateOnly, text)
}
