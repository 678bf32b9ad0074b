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

// PeerUser returns the user who has opened the other end of a TCP connection. That is known only on
// Linux, and only while a process in the same network namespace has the socket open.
func PeerUser(local, remote netip.AddrPort) (uid int, known bool) {
	if remote.Addr().Unmap().Is4() && local.Addr().Unmap().Is4() {
		uid, known = findUser("/proc/self/net/tcp", tableAddr(remote, 4), tableAddr(local, 4))
		if known {
			return uid, true
		}
	}
	// A socket of IPv6 can have a connection of IPv4, as those of Java do.
	return findUser("/proc/self/net/tcp6", tableAddr(remote, 16), tableAddr(local, 16))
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

// Columns of Linux's tables of sockets.
const uidColumn, inodeColumn = 7, 9

// findUser returns the user of the socket in a table that is connected from one address to another.
func findUser(table, from, to string) (uid int, known bool) {
	file, err := os.Open(table)
	if err != nil {
		return 0, false
	}
	defer file.Close()
	addresses := ": " + from + " " + to + " "
	for lines := bufio.NewScanner(file); lines.Scan(); {
		if !strings.Contains(lines.Text(), addresses) {
			continue
		}
		// A socket that its process has closed has no inode, and the table shows it as root's.
		columns := strings.Fields(lines.Text())
		if len(columns) <= inodeColumn || columns[inodeColumn] == "0" {
			return 0, false
		}
		uid, err := strconv.Atoi(columns[uidColumn])
		return uid, err == nil
	}
	return 0, false
}
