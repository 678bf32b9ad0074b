package lab

import (
	"fmt"
	"time"

	"zebu/proto"
)

// Names of systems. A system is a protocol as a product ships it: it has the product's failure
// detection and default timeouts, and ignores those of the scenario.
const (
	ZooKeeper = "zookeeper"
	Zebu      = "zebu"
	Etcd      = "etcd"
)

// Systems returns the names of the systems. They are valid wherever those of [Protocols] are.
func Systems() []string { return []string{ZooKeeper, Zebu, Etcd} }

// system has the defaults of a product. Its zero value stands for a bare protocol.
type system struct {
	Protocol
	heartbeat, timeout Micros
	redials            []proto.Millis // waits of a follower whose leader refuses connections
	setup              string
}

const zooCfg = "tickTime=2000, initLimit=10, syncLimit=5"

var systems = map[string]system{
	ZooKeeper: {
		Protocol:  zabProtocol{apache: true},
		heartbeat: Second,
		timeout:   10 * Second,
		redials:   []proto.Millis{100, 100, 100, 100}, // Learner.connectToLeader
		setup:     "a model of ZooKeeper 3.9; " + zooCfg,
	},
	Zebu: {
		Protocol:  zebuProtocol{},
		heartbeat: Second,
		timeout:   10 * Second,
		redials:   []proto.Millis{1, 2, 4, 8, 16, 32, 64, 100, 100, 100, 100}, // package transport
		setup:     "zebu's production code with fast failover; " + zooCfg,
	},
	Etcd: {
		Protocol:  raftProtocol{preVote: true, etcd: true},
		heartbeat: 100 * Millisecond,
		timeout:   Second,
		setup:     "etcd's Raft library in a model of etcd 3.7; heartbeat 100ms, timeout 1s",
	},
}

func (w *world) runsSystem() bool { return w.system.Protocol != nil }

// setup says what the world runs.
func (w *world) setup() string {
	if w.runsSystem() {
		return w.system.setup
	}
	return fmt.Sprintf("the protocol alone; heartbeat %v, timeout %v",
		time.Duration(w.sc.Heartbeat)*time.Microsecond,
		time.Duration(w.sc.Timeout)*time.Microsecond)
}
