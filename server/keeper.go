package server

import (
	"errors"

	"go.uber.org/zap"

	"zebu/replica"
	"zebu/server/internal/env"
)

// keeperPathTaken is a key in [env.Problems].
const keeperPathTaken = "keeper path"

var errKeeperPath = errors.New("zebu.keeper=true needs the path /keeper, but a client has " +
	"created that node: start without the key, move the node away, and set the key again; see " +
	"docs/clickhouse.md#the-path-keeper")

// reportKeeperPath reports a node /keeper that a member has received from a leader without
// zebu.keeper. The member continues with ZooKeeper's protocol.
func reportKeeperPath(e *env.Env, r *replica.Replica) {
	text := ""
	if r.KeeperPathTaken() {
		text = "zebu.keeper has no effect, because a client has created the node /keeper"
	}
	changed := e.Problems.Set(keeperPathTaken, text)
	if changed && text != "" {
		e.Log.Error(text, zap.String("hint", "move the node away before this server restarts; "+
			"see docs/clickhouse.md#the-path-keeper"))
	}
}
