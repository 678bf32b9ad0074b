// Package lab compares ZAB and Raft in a simulation. It runs the production code of both: zebu's
// packages election and zab, and go.etcd.io/raft/v3. Both get the same simulated network, disks and
// clocks, the same workload and the same faults. A run is deterministic: the same scenario,
// protocol and seed give the same [Run] with the same events. All random values come from the seed,
// time is virtual, and nothing depends on the order of maps or goroutines.
//
// Multi-Paxos and PBFT can run beside them. Their cores, internal/paxos and internal/pbft, are
// written for teaching. The [Systems] are ZooKeeper, zebu and etcd with their own settings.
//
//   - A [Scenario] is a small file that describes a run; see scenarios/README.md. [Execute]
//     runs it once, [Sweep] with many seeds.
//   - A [Protocol] creates the process of a [Server], which is a [Node]. The simulation calls
//     the methods of the node. The node calls those of the server to send messages, open
//     connections, write to the disk, set timers and answer clients. It also reports what it
//     does, which becomes the [Event] values and [Measures] of the run. To add a protocol,
//     implement these two interfaces and list it in run.go; checkers_test.go has a small example.
//   - All protocols start with the same leader (startup.go), and seeds rotate the ids over the
//     scenario's servers (numbering.go).
//   - cost.go defines how long operations take. [CostModel] explains it in words.
//   - Every run is checked. All servers must commit the same entries at the same positions.
//     Committed entries must not be removed from a log. Linearizable reads must not miss
//     acknowledged writes. [Run].Violations lists the errors.
//   - A server can have a [ByzantineFault]. Only PBFT is designed to tolerate that.
//   - A [Session] is an interactive run.
package lab
