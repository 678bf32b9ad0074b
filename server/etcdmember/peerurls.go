package etcdmember

import (
	"net/url"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// Tools compare peer URLs as text, but a server line has only one way to write an address. If the
// URLs were not given in their usual form, the line also has their text, without the scheme. It is
// in the host of the secure client address, which all versions replicate and no member opens.
const (
	spellingPrefix    = "urls+"
	spellingSeparator = "+"
)

// keepSpelling makes peerURLs return urls. The server must have their addresses.
func (m *Member) keepSpelling(server *quorum.Member, urls types.URLs) {
	var given, escaped []string
	for _, u := range urls {
		_, rest, _ := strings.Cut(u.String(), "://")
		given = append(given, m.tls.Scheme()+"://"+rest)
		escaped = append(escaped, strings.ReplaceAll(url.QueryEscape(rest), "+", "%20"))
	}
	if !slices.Equal(given, m.usualPeerURLs(server)) {
		server.SecureClient.Host = spellingPrefix + strings.Join(escaped, spellingSeparator)
	}
}

// peerURLs returns the peer URLs of a server as they were given. They are sorted, as in etcd.
func (m *Member) peerURLs(server *quorum.Member) (urls []string) {
	spelling, ok := strings.CutPrefix(server.SecureClient.Host, spellingPrefix)
	if !ok {
		return m.usualPeerURLs(server)
	}
	for escaped := range strings.SplitSeq(spelling, spellingSeparator) {
		rest, err := url.QueryUnescape(escaped)
		if err != nil {
			return m.usualPeerURLs(server)
		}
		urls = append(urls, m.tls.Scheme()+"://"+rest)
	}
	return urls
}

func (m *Member) usualPeerURLs(server *quorum.Member) (urls []string) {
	for _, a := range server.Addrs {
		urls = append(urls, m.peerURL(a))
	}
	slices.Sort(urls)
	return urls
}

// peerURL returns the usual form of the URL of an address.
func (m *Member) peerURL(a quorum.PeerAddr) string {
	host := proto.HostPort{Host: sock.ShortHost(a.Host), Port: a.Quorum}
	u := url.URL{Scheme: m.tls.Scheme(), Host: host.String()}
	return u.String()
}
