package search

import (
	"fmt"
	"math/bits"
	"strings"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
	"zebu/znode"
)

// nodeSet has one bit for each member.
type nodeSet uint8

const allNodes nodeSet = 1<<members - 1

func (n node) set() nodeSet       { return 1 << n }
func (s nodeSet) has(n node) bool { return s&n.set() != 0 }
func (s nodeSet) size() int       { return bits.OnesCount8(uint8(s)) }

func (s nodeSet) isQuorumOf(voters nodeSet) bool { return 2*(s&voters).size() > voters.size() }

func (s nodeSet) String() string {
	var ids []string
	for n := range node(members) {
		if s.has(n) {
			ids = append(ids, n.String())
		}
	}
	return "{" + strings.Join(ids, " ") + "}"
}

func (s nodeSet) ids() (ids quorum.Set) {
	for n := range s.all {
		ids.Add(n.id())
	}
	return ids
}

func nodesOf(ids quorum.Set) (s nodeSet) {
	for _, id := range ids.IDs() {
		s |= nodeOf(id).set()
	}
	return s
}

// config is a configuration, as a file or a transaction has it. The zero value stands for none.
type config struct {
	text              string
	version           proto.Zxid
	voters, observers nodeSet
}

// configPath is the node that each reconfiguration sets.
const configPath = "/zookeeper/config"

// firstConfig is in the files of a server that has never run.
var firstConfig = parseConfig(
	strings.Join([]string{serverLine(0), serverLine(1), serverLine(2)}, "\n"))

// serverLine returns the line that makes a server a voter.
func serverLine(n node) string { return fmt.Sprintf("server.%v=%c:1:2", n, 'a'+rune(n)) }

func configOf(c *quorum.Config) config {
	if c == nil {
		return config{}
	}
	return config{c.String(), c.Version, nodesOf(c.Voters()), nodesOf(c.Observers())}
}

func parseConfig(text string) config { return configOf(config{text: text}.decode()) }

// decode returns nil if there is no configuration. It panics if a member has made a malformed one.
func (c config) decode() *quorum.Config {
	if c.text == "" {
		return nil
	}
	decoded, err := quorum.ParseConfig(c.text)
	if err != nil {
		panic(err)
	}
	return decoded
}

// isChange reports whether c comes from a transaction. The first configuration does not: its
// version is 0, or the start of the epoch whose leader has committed it.
func (c config) isChange() bool { return c.version.Counter() != 0 }

// after returns c if it is newer than o, and otherwise none.
func (c config) after(o config) config {
	if c.version <= o.version {
		return config{}
	}
	return c
}

func (c config) String() string {
	switch {
	case c.text == "":
		return "none"
	case c.observers != 0:
		return fmt.Sprintf("%s of %v with observers %v", zxidText(c.version), c.voters, c.observers)
	}
	return fmt.Sprintf("%s of %v", zxidText(c.version), c.voters)
}

// configIn returns the configuration that a transaction proposes, if any.
func configIn(t zab.Txn) config {
	d := proto.NewDecoder(t.Data)
	var header proto.TxnHeader
	header.Decode(&d)
	text, _ := znode.ConfigOf(header.Type, d.Rest())
	return parseConfig(string(text))
}

// configText returns the data of the node of the configuration.
func configText(tree *znode.Tree) string {
	if n := tree.Lookup(configPath); n != nil {
		return string(n.Data())
	}
	return ""
}

// Status is what a configuration makes of a server.
type Status uint8

// A server that is removed keeps running, and may follow a leader.
const (
	Voter Status = iota
	Observer
	Removed
)

func (s Status) String() string { return [...]string{"a voter", "an observer", "no member"}[s] }

func (c config) statusOf(n node) Status {
	switch {
	case c.voters.has(n):
		return Voter
	case c.observers.has(n):
		return Observer
	}
	return Removed
}

// Change is a reconfiguration that gives one server another status.
type Change struct {
	ID proto.ServerID
	To Status
}

// everyChange returns all changes of the three servers.
func everyChange() (changes []Change) {
	for n := range node(members) {
		for to := range Removed + 1 {
			changes = append(changes, Change{n.id(), to})
		}
	}
	return changes
}

// appliesTo reports whether the change makes a difference to c, and leaves a voter.
func (ch Change) appliesTo(c config) bool {
	n := nodeOf(ch.ID)
	return c.statusOf(n) != ch.To && c.voters != n.set()
}

// step returns the step in which a client of the leader asks for the change.
func (ch Change) step(leader node) step {
	return step{stepMakeVoter + stepKind(ch.To), leader, nodeOf(ch.ID)}
}

func (ch Change) request() *proto.ReconfigRequest {
	const clientPort = ";3" // a request must have one
	n := nodeOf(ch.ID)
	r := &proto.ReconfigRequest{CurConfigID: -1}
	switch ch.To {
	case Voter:
		r.JoiningServers = []byte(serverLine(n) + clientPort)
	case Observer:
		r.JoiningServers = []byte(serverLine(n) + ":observer" + clientPort)
	case Removed:
		r.LeavingServers = []byte(n.String())
	}
	return r
}
