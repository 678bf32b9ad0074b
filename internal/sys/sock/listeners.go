package sock

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Bound is a TCP socket that listens.
type Bound struct {
	Addr netip.AddrPort
	UID  int
}

// ListenersAt returns the sockets that may get the connections to an address of this machine. They
// are known only on Linux.
func ListenersAt(addr netip.AddrPort) []Bound {
	ip, port := addr.Addr().Unmap(), addr.Port()
	found := findListeners("/proc/self/net/tcp6", 16, port, ip, netip.IPv6Unspecified())
	if !ip.Is4() {
		return found
	}
	return append(findListeners("/proc/self/net/tcp", 4, port, ip, netip.IPv4Unspecified()), found...)
}

// findListeners searches a table whose addresses have size bytes.
func findListeners(table string, size int, port uint16, ips ...netip.Addr) (found []Bound) {
	const addrColumn, stateColumn, listening = 1, 3, "0A"
	file, err := os.Open(table)
	if err != nil {
		return nil
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Scan() // the heading
	for lines.Scan() {
		columns := strings.Fields(lines.Text())
		if len(columns) <= uidColumn || columns[stateColumn] != listening {
			break // the listeners come first
		}
		i := slices.IndexFunc(ips, func(ip netip.Addr) bool {
			return columns[addrColumn] == tableAddr(netip.AddrPortFrom(ip, port), size)
		})
		if uid, err := strconv.Atoi(columns[uidColumn]); i >= 0 && err == nil {
			found = append(found, Bound{netip.AddrPortFrom(ips[i], port), uid})
		}
	}
	return found
}

// tableAddr formats the last size bytes of an address, and its port, as Linux's tables do.
func tableAddr(a netip.AddrPort, size int) string {
	var text []byte
	bytes := a.Addr().As16()
	for word := range slices.Chunk(bytes[len(bytes)-size:], 4) {
		text = fmt.Appendf(text, "%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, a.Port())
}

// uidColumn is the column with the user in Linux's tables of sockets.
const uidColumn = 7
