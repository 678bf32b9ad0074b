// Package search tries every order of events in an ensemble of three [replica.Member], within
// bounds. lab/sim/README.md says what it checks and what it leaves out.
//
// It works on two levels:
//
//   - A process is a real member with a model of its disk. It handles one input at a time, and the
//     results are effects, such as a packet to send. Processes with the same fingerprint behave in
//     the same way, so each of them gets a number and is then called a server. A server gets each
//     input only once, and the result is remembered. Processes are never copied. To get one back,
//     the search starts a new member and repeats the inputs.
//   - A state of the ensemble has the numbers of three servers and of the queues between them, and
//     what the checks must remember. The search visits states breadth first, so the first failure
//     has the shortest trace.
//
// Many states share each server, so most steps are a lookup and do not run a member.
package search
