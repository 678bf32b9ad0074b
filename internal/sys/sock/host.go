package sock

import "net/netip"

// ShortHost returns an IP address in its usual, shortest form. It leaves a name as it is.
func ShortHost(host string) string {
	a, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	return a.Unmap().String()
}
