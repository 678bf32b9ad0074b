package userinput

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// check compares results with texts. For an error, the text is one of its words.
func check[T any](t *testing.T, read func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := read(text)
		ok := fmt.Sprint(got) == want
		if err != nil {
			ok = strings.Contains(err.Error(), want)
		}
		if !ok {
			t.Errorf("%q: got %v and the error %v, want %s", text, got, err, want)
		}
	}
}

func TestTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 17, 0, 0, 0, time.FixedZone("CET", 3600))
	read := func(text string) (string, error) {
		at, assumed, err := Time(text, now)
		return fmt.Sprint(now.Sub(at), " ", assumed), err
	}
	const exact, assumed = "1h30m0s false", "1h30m0s true"
	check(t, read, map[string]string{
		"90m":                             exact,
		"1.5 hours ago":                   exact,
		"2026-03-01T14:30:00Z":            exact,
		"2026-03-01 16:30:00.000+02:00":   exact,
		"2026-03-01T09:30:00.000000-0500": exact,
		"2026-03-01 14:30 UTC":            exact,
		"2026-03-01 23:30:00 +0900 JST":   exact,
		"Sun Mar  1 15:30:00 CET 2026":    exact,
		"Sun Mar 01 14:30:00 GMT 2026":    exact,
		"Sun Mar  1 02:30:00 PM UTC 2026": exact,
		"Sun Mar  1 17:30:00 +03 2026":    exact,
		"Sun, 01 Mar 2026 15:30:00 +0100": exact,
		"20260301T143000Z":                exact,
		"000012-20260301T143000Z":         exact,
		"20261301T143000Z":                "expected",
		"@1772375400":                     exact,
		"1772375400250":                   "1h29m59.75s false",
		"[2026-03-01 15:30:00,000]":       assumed,
		"Mar 01 15:30:00":                 assumed,
		"15:30":                           assumed,
		"18:00:00":                        "23h0m0s true",
		"2026-03-01":                      "17h0m0s true",
		"Sun Mar  1 15:30:00 IST 2026":    "ambiguous",
		"90":                              "ambiguous",
		"01/03/2026":                      "expected",
		"-90m":                            exact,
		"-2d":                             "48h0m0s false",
		"--1h":                            "expected",
		"-1h ago":                         "expected",
		"+90m":                            exact, // released versions accept it
		"Yesterday":                       "41h0m0s true",
		"TODAY 14:30 UTC":                 exact,
		"today":                           "17h0m0s true",
		"yesterday":                       "41h0m0s true",
		"yesterday 15:30":                 "25h30m0s true",
		"today 14:30 UTC":                 exact,
		"":                                "expected",
	})
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string]string{
		"0":       "0s",
		"4.2 s":   "4.2s",
		"1d12h":   "36h0m0s",
		"5":       "ambiguous",
		"1M":      "expected",
		"999999w": "expected",
	})
}

func TestSize(t *testing.T) {
	check(t, Size, map[string]string{
		"12":         "12",
		"158 B":      "158",
		"430 KiB":    "440320",
		"1.5MB":      "1500000",
		"1Gi":        "1073741824",
		"1m":         "ambiguous",
		"1.5":        "expected",
		"1µ":         "expected",
		"99999999TB": "expected",
	})
}

func TestIDs(t *testing.T) {
	read := func(text string) ([]int64, error) { return IDs(text), nil }
	check(t, read, map[string]string{
		"0x10":                 "[16]",
		"1F":                   "[31]",
		"10":                   "[10 16]",
		"72057594037927937":    "[72057594037927937]",
		"-2":                   "[-2]",
		"18446744073709551614": "[-2]",
		"x":                    "[]",
	})
	check(t, ID, map[string]string{"1f": "31", "10": "ambiguous", "-2": "expected"})
}

func TestPathBelowRoot(t *testing.T) {
	read := func(text string) (string, error) { return BelowRoot("/kafka", Path(text)) }
	check(t, read, map[string]string{
		"/":        "/kafka",
		"a//b/":    "/kafka/a/b",
		"/kafka2":  "/kafka/kafka2",
		"/kafka/a": "ambiguous",
	})
}
