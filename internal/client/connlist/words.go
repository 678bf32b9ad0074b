package connlist

import (
	"strconv"
	"strings"

	"zebu/proto"
)

// Ephemerals is the response to the command dump.
type Ephemerals struct {
	Paths map[proto.SessionID][]string `json:"session_id_to_ephemeral_paths"`
}

// Watches is the response to the command watches_by_path.
type Watches struct {
	Sessions map[string][]proto.SessionID `json:"path_to_session_ids"`
}

// ParseCons parses lines like " /10.0.0.1:4711[1](queued=0,recved=9,sid=0x1,…)".
func ParseCons(text string) *Response {
	r := new(Response)
	for line := range strings.Lines(text) {
		client, fields, ok := strings.Cut(strings.TrimRight(line, ")\r\n"), "](")
		if !ok {
			continue
		}
		client = client[strings.Index(client, "/")+1:]
		values := map[string]string{}
		for field := range strings.SplitSeq(fields, ",") {
			key, value, _ := strings.Cut(field, "=")
			values[key] = value
		}
		r.Plain = append(r.Plain, Conn{
			Session:     number(values["sid"]),
			Client:      client[:max(0, strings.LastIndex(client, "["))],
			Timeout:     int32(number(values["to"])),
			Established: number(values["est"]),
			Requests:    number(values["recved"]),
			Queued:      number(values["queued"]),
			LastOp:      values["lop"],
			MaxLatency:  number(values["maxlat"]),
		})
	}
	return r
}

// ParseDump parses the response to the four-letter word dump.
func ParseDump(text string) *Ephemerals {
	paths, heading := map[proto.SessionID][]string{}, ""
	for line := range strings.SplitSeq(text, "\n") {
		if !strings.HasPrefix(line, "\t/") {
			heading = strings.TrimSuffix(line, ":")
		} else if id := proto.SessionID(number(heading)); id != 0 {
			paths[id] = append(paths[id], line[1:])
		}
	}
	return &Ephemerals{paths}
}

// ParseWatches parses the response to wchp or wchc. The first indents sessions below each path, and
// the second indents paths below each session.
func ParseWatches(text string) *Watches {
	sessions, heading := map[string][]proto.SessionID{}, ""
	for line := range strings.Lines(text) {
		item, indented := strings.CutPrefix(strings.TrimRight(line, "\r\n"), "\t")
		switch {
		case !indented:
			heading = item
		case strings.HasPrefix(item, "/"):
			sessions[item] = append(sessions[item], proto.SessionID(number(heading)))
		default:
			sessions[heading] = append(sessions[heading], proto.SessionID(number(item)))
		}
	}
	return &Watches{sessions}
}

// number parses a decimal or hexadecimal number, or returns 0. Session ids can use all 64 bits.
func number(text string) int64 {
	n, _ := strconv.ParseUint(text, 0, 64)
	return int64(n)
}
