// Package budget limits the memory of responses that etcd clients have not read yet, for which gRPC
// has no limit. It also limits selected keys and concurrent snapshots. The manual describes what
// clients see: docs/reference/resources.md#unread-responses.
//
// A handler gets a [Reservation] from its client's [Conn], and raises it before it builds a
// response: [Reservation.GrowInSteps] never waits, and [Reservation.Take] does. It then either
// passes the reservation to gRPC with [Reservation.Attach], or releases it with [Reservation.Done].
//
// The memory comes from the first of three places in which the reservation fits:
//
//  1. A lane: a little memory that only one connection uses. So keepalives and other small
//     responses never wait for large ones.
//  2. The main pool, which all connections share. Those that wait for it form a line. A request may
//     pass the first in line if it leaves room for that one.
//  3. The reserve pool, an eighth as large. It lets medium requests proceed while the main pool is
//     full, or is being emptied for a large request.
//
// An account is one connection's share of a pool, or a lane. A connection must leave as much of a
// pool free as it holds already.
//
// Two further rules bound the waiting. A waiting call uses memory itself, its weight; if all of
// them use too much, the newest ones of the heaviest connection are refused. And a connection is
// closed if it has stopped reading, and another one needs what it holds.
//
// Watch events are shared among clients, so the node counts them, and they take nothing from these
// pools. This package only reports when they are sent, and closes connections that do not read
// them.
package budget
