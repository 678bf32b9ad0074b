package zab

import "zebu/proto"

// LastHeard returns when something from the leader has last arrived.
func (l *Learner) LastHeard() proto.Millis { return l.lastReceived }
