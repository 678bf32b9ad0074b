package journal

import (
	"regexp"
	"strconv"

	"zebu/proto"
)

// The first members of 'zebu etcd' have the ids 1, 2 and so on. Those that are added later have the
// version of the configuration in their ids, which are then at least firstLongID. People know these
// only in hexadecimal, from etcdctl.
const firstLongID = 1 << 40

// ServerName returns the id of a server for people.
func ServerName(id proto.ServerID) string {
	if id >= firstLongID {
		return "0x" + strconv.FormatInt(int64(id), 16)
	}
	return strconv.FormatInt(int64(id), 10)
}

var (
	serverList = regexp.MustCompile(`\b(server|observer|leader)s? \d+((, ?| and )\d+)*\b`)
	longNumber = regexp.MustCompile(`\d{13,}`)
)

// WithServerNames replaces the ids in phrases such as "server 1" and "servers 1, 2 and 3" with
// their [ServerName]. The cores write them in decimal, as ZooKeeper's configuration has them.
func WithServerNames(text string) string {
	return serverList.ReplaceAllStringFunc(text, func(list string) string {
		return longNumber.ReplaceAllStringFunc(list, func(digits string) string {
			id, err := strconv.ParseInt(digits, 10, 64)
			if err != nil {
				return digits
			}
			return ServerName(proto.ServerID(id))
		})
	})
}
