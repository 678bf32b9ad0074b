package fourletter

import (
	"fmt"
	"strconv"
	"strings"

	"zebu/internal/monitor/status"
	"zebu/proto"
)

// Summary is the answer to srvr, and the first part of the answer to stat. The packets and
// latencies are counted since the server's start or the last srst. The connections include the one
// that sent the word.
type Summary struct {
	Version     string // such as "3.9.5-<commit or zebu's version>, built on <date>"
	Mode        status.Mode
	Zxid        proto.Zxid // last applied transaction
	LatencyMin  int64      // latencies are in milliseconds
	LatencyAvg  float64
	LatencyMax  int64
	Received    int64 // packets
	Sent        int64
	Connections int64
	Outstanding int64 // requests without a reply yet
	Nodes       int64
	Problems    string // problems that a zebu server reports; "" if there are none
	Priorities  string // see [status.Ensemble]
}

// ParseSummary parses the answer to srvr or stat. It ignores unknown lines. It returns an error if
// there is no mode or no zxid.
func ParseSummary(answer string) (Summary, error) {
	var s Summary
	var mode, zxid bool
	for line := range strings.Lines(answer) {
		key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ": ")
		if !ok {
			continue
		}
		var err error
		switch key {
		case "Zookeeper version":
			s.Version = value
		case "Mode":
			s.Mode, mode = status.Mode(value), true
		case "Zxid":
			s.Zxid, err = parseZxid(value)
			zxid = true
		case "Latency min/avg/max":
			err = s.parseLatency(value)
		case "Received":
			s.Received, err = strconv.ParseInt(value, 10, 64)
		case "Sent":
			s.Sent, err = strconv.ParseInt(value, 10, 64)
		case "Connections":
			s.Connections, err = strconv.ParseInt(value, 10, 64)
		case "Outstanding":
			s.Outstanding, err = strconv.ParseInt(value, 10, 64)
		case status.ProblemsLine:
			s.Problems = value
		case "Priorities":
			s.Priorities = value
		case "Node count":
			s.Nodes, err = strconv.ParseInt(value, 10, 64)
		}
		if err != nil {
			return Summary{}, fmt.Errorf("line %q: %w", strings.TrimSpace(line), err)
		}
	}
	if !mode || !zxid {
		return Summary{}, fmt.Errorf("not a ZooKeeper response: %.60q", answer)
	}
	return s, nil
}

// IsBefore reports whether version is that of a ZooKeeper before 3.minor.patch.
func IsBefore(version string, minor, patch int) bool {
	var m, p int
	_, err := fmt.Sscanf(version, "3.%d.%d", &m, &p)
	return err == nil && (m < minor || (m == minor && p < patch))
}

func parseZxid(text string) (proto.Zxid, error) {
	z, err := strconv.ParseUint(text, 0, 64)
	return proto.Zxid(z), err
}

// parseLatency parses "min/avg/max". ZooKeeper before 3.6 writes the average without a fraction.
func (s *Summary) parseLatency(text string) error {
	parts := strings.Split(text, "/")
	if len(parts) != 3 {
		return fmt.Errorf("expected min/avg/max")
	}
	var err error
	if s.LatencyMin, err = strconv.ParseInt(parts[0], 10, 64); err != nil {
		return err
	}
	if s.LatencyAvg, err = strconv.ParseFloat(parts[1], 64); err != nil {
		return err
	}
	s.LatencyMax, err = strconv.ParseInt(parts[2], 10, 64)
	return err
}

// Values are the lines of an answer with one key and value in each line.
type Values map[string]string

// ParseMonitor parses the answer to mntr. It removes the prefix "zk_" from the keys.
func ParseMonitor(answer string) Values {
	v := Values{}
	for line := range strings.Lines(answer) {
		if key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "\t"); ok {
			v[strings.TrimPrefix(key, "zk_")] = value
		}
	}
	return v
}

// ParseConfig parses the answer to conf. Its keys are settings such as serverId, and the members,
// server.N.
func ParseConfig(answer string) Values {
	v := Values{}
	for line := range strings.Lines(answer) {
		if key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "="); ok {
			v[key] = value
		}
	}
	return v
}

// Int returns the value of key as a whole number, or false if there is none. mntr writes some whole
// numbers with a fraction.
func (v Values) Int(key string) (int64, bool) {
	text, ok := v[key]
	if !ok {
		return 0, false
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || f != float64(int64(f)) {
		return 0, false
	}
	return int64(f), true
}
