// Package dump works on the files of a server, without the server. It prints, checks and compares
// snapshots and transaction logs, and lists the changes of a path.
package dump

import (
	"zebu/internal/client"
	"zebu/proto"
	"zebu/znode"
)

// Format says how the content of a file is printed.
type Format struct {
	JSON bool // one object on each line
	Data bool // include the data of nodes and the values of keys
}

// timeLayout is the layout of times in text.
const timeLayout = "2006-01-02T15:04:05.000Z"

// aclStrings formats an ACL as ZooKeeper's shell does: scheme:id:cdrwa.
func aclStrings(acl []proto.ACL) []string {
	var out []string
	for _, a := range znode.WithoutSessionKeys(acl) {
		out = append(out, a.ID.Scheme+":"+a.ID.ID+":"+client.PermLetters(a.Perms))
	}
	return out
}
