package clientlimit

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"zebu/internal/monitor/journal"
	"zebu/internal/text/userinput"
	"zebu/proto"
	"zebu/proto/adminaction"
)

// This file has the texts of orders, which the commands, the AdminServer and the console share.

const (
	maxIdentity = 1000 // bytes
	longest     = 30 * 24 * time.Hour
)

// Fencing is what everybody is told who ends a session.
const Fencing = "A hung process may resume and act as if it still held its locks. Resources are " +
	"protected only if they check a fencing token."

// ParseRequest returns the request that a person has typed. field returns the text of address,
// identity, requests, bytes, for or session, or "".
func ParseRequest(
	action adminaction.Action, field func(string) string,
) (r adminaction.Request, err error) {
	r.Action = action
	if action == adminaction.EndSession {
		ids := userinput.IDs(field("session")) // client libraries print decimal ids
		if len(ids) == 0 || ids[0] == 0 {
			return r, fmt.Errorf("session %q: expected an id such as 0x1a2c21c3e0f0000",
				field("session"))
		}
		r.Session = proto.SessionID(ids[0])
		return r, nil
	}
	r.Client, err = parseClient(field("address"), field("identity"))
	if err != nil || action == adminaction.LiftLimit {
		return r, err
	}
	if r.Rates, err = parseRates(field("requests"), field("bytes")); err != nil {
		return r, err
	}
	d, err := userinput.Duration(field("for"))
	if err != nil || d < time.Second || d > longest {
		return r, fmt.Errorf("for %q: expected a duration from 1s to 30d",
			field("for"))
	}
	r.For = proto.Millis(d.Milliseconds())
	return r, nil
}

var withScheme = regexp.MustCompile(`^(digest|sasl|x509|etcd):`)

// parseClient ignores the port of an address and the scheme of an identity, which reports show.
func parseClient(address, identity string) (c adminaction.Client, _ error) {
	name := withScheme.ReplaceAllString(identity, "")
	hasPassword := strings.HasPrefix(identity, "digest:") && strings.Contains(name, ":")
	switch {
	case (address == "") == (identity == ""):
		return c, errors.New("expected either an address or an identity")
	case len(identity) > maxIdentity || !utf8.ValidString(identity):
		return c, fmt.Errorf("an identity must be UTF-8, with at most %d bytes", maxIdentity)
	case strings.HasPrefix(identity, "ip:"):
		address = strings.TrimPrefix(identity, "ip:")
	case identity != "" && name == "", hasPassword:
		return c, errors.New("identity: expected the name alone, without a password")
	case identity != "":
		return adminaction.Client{Identity: name}, nil
	}
	text := strings.TrimPrefix(strings.TrimSpace(address), "/") // as the word cons prints it
	ip, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if withPort, portErr := netip.ParseAddrPort(text); portErr == nil {
		ip, err = withPort.Addr(), nil
	}
	if err != nil || ip.IsUnspecified() {
		return c, fmt.Errorf("address %q: expected one IP address, as 'zebu top' shows it", address)
	}
	return adminaction.Client{Address: ip.Unmap().WithZone("").String()}, nil
}

func parseRates(requests, bytes string) (r adminaction.Rates, err error) {
	if requests == "" && bytes == "" {
		return r, errors.New("expected a request limit, a byte limit, or both")
	}
	if requests != "" {
		if r.Requests, err = strconv.ParseInt(requests, 10, 64); err != nil || r.Requests < 1 {
			return r, fmt.Errorf("requests %q: expected a number per second, at least 1", requests)
		}
	}
	if bytes != "" {
		if r.Bytes, err = userinput.Size(bytes); err != nil || r.Bytes < 1 {
			return r, fmt.Errorf("bytes %q: expected a size per second, such as 1MiB", bytes)
		}
	}
	return r, nil
}

// Warning names the members that are not known to obey orders, or returns "".
func Warning(a adminaction.Answer) string {
	var sentences []string
	for _, id := range a.NotObeying {
		sentences = append(sentences, "Server "+journal.ServerName(id)+" does not enforce admin "+
			"actions, because it runs ZooKeeper.")
	}
	for _, id := range a.Unknown {
		sentences = append(sentences, "Server "+journal.ServerName(id)+" may not enforce this: "+
			"it is not connected to the leader, so its version is unknown.")
	}
	return strings.Join(sentences, " ")
}
