package report

import (
	"fmt"
	"strconv"
	"strings"

	"zebu/lab"
)

// protocolNames has the names of protocols for the page. Other protocols have the same name as in
// package lab.
var protocolNames = map[string]string{
	lab.ZAB:         "ZAB",
	lab.Raft:        "Raft",
	lab.RaftPreVote: "Raft with pre-vote",
	lab.Paxos:       "Paxos",
	lab.PBFT:        "PBFT",
	lab.ZooKeeper:   "ZooKeeper",
}

// ProtocolName returns the name of a protocol for readers.
func ProtocolName(p string) string {
	if name, ok := protocolNames[p]; ok {
		return name
	}
	return p
}

// absent is shown if nothing was measured.
const absent = "–"

// formatNumber formats v with up to three significant digits.
func formatNumber(v float64) string {
	if v < 0 {
		return "-" + formatNumber(-v)
	}
	decimals := 0
	switch {
	case v == 0 || v >= 99.95:
	case v >= 9.995:
		decimals = 1
	default:
		decimals = 2
	}
	s := strconv.FormatFloat(v, 'f', decimals, 64)
	if strings.Contains(s, ".") {
		s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	}
	return s
}

// formatDuration formats a time in microseconds with a suitable unit.
func formatDuration(v float64) string {
	switch {
	case v < 0:
		return absent
	case v < 999.5:
		return formatNumber(v) + " µs"
	case v < 999_500:
		return formatNumber(v/1e3) + " ms"
	default:
		return formatNumber(v/1e6) + " s"
	}
}

// FormatMeasure formats a measure as the command prints it. Pages use it for times, so that all
// round them alike.
func FormatMeasure(unit string, v float64) string {
	switch {
	case unit == "us" && v >= 1e6:
		return fmt.Sprintf("%.2f s", v/1e6)
	case unit == "us" && v >= 100e3:
		return fmt.Sprintf("%.0f ms", v/1e3)
	case unit == "us":
		return fmt.Sprintf("%.1f ms", v/1e3)
	case unit == "1/s":
		return fmt.Sprintf("%.0f/s", v)
	case v == float64(int64(v)):
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// formatValue formats a value with its unit. The units are those of [lab.Stat].
func formatValue(v float64, unit string) string {
	switch unit {
	case "us":
		return FormatMeasure(unit, v)
	case "bytes":
		switch {
		case v >= 999_500:
			return formatNumber(v/1e6) + " MB"
		case v >= 9995:
			return formatNumber(v/1e3) + " kB"
		default:
			return formatNumber(v) + " B"
		}
	case "1/s":
		return formatNumber(v) + "/s"
	default:
		return formatNumber(v)
	}
}

// atLeast has the prefix of a lower bound.
var atLeast = map[bool]string{true: "≥ "}

func formatP99(st lab.Stat) string { return atLeast[st.P99AtLeast] + formatValue(st.P99, st.Unit) }

// formatMedian formats a median, with the number of unfinished runs if there are any.
func formatMedian(st lab.Stat) string {
	text := atLeast[st.MedianAtLeast] + formatValue(st.Median, st.Unit)
	if st.Unfinished > 0 {
		text += fmt.Sprintf(" [%d of %d unfinished]", st.Unfinished, st.N)
	}
	return text
}

// joinWords joins words with commas and "and".
func joinWords(words []string) string {
	switch len(words) {
	case 0:
		return "none"
	case 1:
		return words[0]
	default:
		return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
	}
}

// formatCount formats a number with a noun.
func formatCount(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

func serverName(n int) string {
	if n == 0 {
		return "none"
	}
	return "S" + strconv.Itoa(n)
}
