// Package origin decides whether a server may answer an HTTP request from a web page.
//
// A browser sends the requests of any page to any server that it can reach, including servers on
// the user's own machine. It puts the page's origin (scheme, host and port) into the header Origin.
// Other programs do not send this header, so [Allowed] accepts requests without it. Browsers also
// omit it from the GET request for a link or an image, whose answer the page cannot read.
// [MayBeForeignLink] recognises such requests.
//
// [net/http.CrossOriginProtection] is not sufficient, because it allows every GET, and some GET
// commands of the AdminServer change something.
package origin

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Allowed reports whether r has no Origin header, or comes from a page of one of the given origins.
// They have the form https://example.com:8443; "*" stands for all.
func Allowed(r *http.Request, origins []string) bool {
	for _, from := range r.Header.Values("Origin") {
		if !slices.ContainsFunc(origins, func(o string) bool { return o == "*" || same(o, from) }) {
			return false
		}
	}
	return true
}

// IsSameOrigin reports whether r comes from a page of this server itself: its Origin is the address
// in its Host header.
//
// The host must be an IP address, localhost, or one of names. Any other name may belong to an
// attacker, who can make it point to this server after the browser has loaded the page (DNS
// rebinding).
func IsSameOrigin(r *http.Request, names []string) bool {
	from := r.Header.Values("Origin")
	return len(from) == 1 && isOwnOrigin(r, from[0], names)
}

// MayBeForeignLink reports whether a browser may have sent r for a link or an image on a page of
// another server. Such a page can suppress Referer, and browsers send Sec-Fetch-Site only to HTTPS
// and to localhost. Elsewhere, an address that the user has typed looks the same.
func MayBeForeignLink(r *http.Request, names []string) bool {
	// Chromium also sends "none" when a page makes it prefetch an address.
	isTyped := r.Header.Get("Sec-Fetch-Site") == "none" && r.Header.Get("Sec-Purpose") == ""
	if !isFromBrowser(r) || isTyped || IsSameOrigin(r, names) {
		return false
	}
	page, err := url.Parse(r.Referer())
	return err != nil || !isOwnOrigin(r, page.Scheme+"://"+page.Host, names)
}

// isFromBrowser looks for headers that a link or an image cannot remove. Some programs send one of
// them: PowerShell has a browser's User-Agent, and Node.js has Accept-Language.
func isFromBrowser(r *http.Request) bool {
	_, hasLanguage := r.Header["Accept-Language"]
	isMozilla := strings.HasPrefix(r.UserAgent(), "Mozilla/")
	return r.Header.Get("Sec-Fetch-Site") != "" || (isMozilla && hasLanguage)
}

func isOwnOrigin(r *http.Request, from string, names []string) bool {
	page, err := url.Parse(from)
	if err != nil || !same(page.Scheme+"://"+r.Host, from) {
		return false
	}
	if r.TLS != nil && !strings.EqualFold(page.Scheme, "https") {
		return false // an attacker in the network can modify a page without TLS
	}
	return page.Hostname() != "" && IsOwnHost(r.Host, names)
}

// IsOwnHost reports whether the value of a Host header is an IP address, localhost, or one of
// names, in which "*" stands for all. It may also be empty, because browsers always send it.
func IsOwnHost(header string, names []string) bool {
	host := strings.TrimSuffix((&url.URL{Host: header}).Hostname(), ".")
	if _, err := netip.ParseAddr(host); err == nil || header == "" {
		return true
	}
	matches := func(name string) bool {
		return name == "*" || (name != "" && strings.EqualFold(strings.TrimSuffix(name, "."), host))
	}
	return matches("localhost") || slices.ContainsFunc(names, matches)
}

// same reports whether two origins are equal. It ignores case, and whether the scheme's default
// port is written.
func same(a, b string) bool {
	x, ok := parse(a)
	if !ok {
		return a == b // "null", which browsers send for pages without an address
	}
	y, ok := parse(b)
	return ok && x == y
}

type address struct{ scheme, host, port string }

func parse(text string) (address, bool) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return address{}, false
	}
	a := address{strings.ToLower(u.Scheme), strings.ToLower(u.Hostname()), u.Port()}
	if a.port == "" {
		a.port = defaultPorts[a.scheme]
	}
	if ip, err := netip.ParseAddr(a.host); err == nil {
		a.host = ip.String() // an IPv6 address can be written in several ways
	}
	return a, true
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}
