// Package migrate replaces the ZooKeeper server of this machine with zebu, and puts it back.
//
// # Interruptions
//
// The command can be killed and the power can fail at any step. The two servers must never run on
// one data directory, and after a boot one of them must run. So a single file, the switch, decides:
// a drop-in lets zebu's unit start only if the switch exists, and another one lets ZooKeeper's unit
// start only if it does not. The switch changes only while both servers are stopped.
//
// The plan is saved before the first change, because ZooKeeper's process cannot be asked later.
// Every step can be repeated, so the next run needs to know only the direction.
//
// # Several machines
//
// Two machines must not both find that the ensemble can spare them. So a run takes a lock in the
// ensemble after the operator has agreed, checks the quorum again, and holds the lock until it
// ends. Its session is with the other members. If its server is in no quorum, a run goes on even
// without the lock, because the ensemble may have no quorum until that server is back.
//
// # Going back
//
// ZooKeeper always gets the current data, never the copy. Even a zebu that has not served may have
// accepted an epoch or acknowledged a proposal, and a member must not forget that.
package migrate
