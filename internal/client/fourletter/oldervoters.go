package fourletter

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
)

var errOlderObserver = errors.New("it is an observer that does not know the voters' capabilities")

// OlderVoters asks the server at addr for the voters that would not inherit ACLs as leaders.
// [proto.NoServer] stands for that server itself, if it has no id or does not name it.
func OlderVoters(
	ctx context.Context, dial func(ctx context.Context, network, addr string) (net.Conn, error),
	addr string,
) ([]proto.ServerID, error) {
	text, err := Ask(ctx, dial, addr, "srvr")
	if err != nil {
		return nil, err
	}
	summary, err := ParseSummary(text)
	if err != nil {
		return nil, err
	}
	roster := memberinfo.Roster{Self: proto.NoServer} // ZooKeeper has none
	if strings.Contains(summary.Version, "-zebu") {
		if text, err = Ask(ctx, dial, addr, memberinfo.Word); err != nil {
			return nil, err
		}
		if err := json.Unmarshal([]byte(text), &roster); err != nil {
			return nil, err
		}
	}
	switch {
	case roster.Inherits:
		return roster.OlderVoters(), nil
	case summary.Mode == status.Observer:
		return nil, errOlderObserver
	case summary.Mode == status.Standalone:
		return []proto.ServerID{proto.NoServer}, nil
	}
	return []proto.ServerID{roster.Self}, nil
}
