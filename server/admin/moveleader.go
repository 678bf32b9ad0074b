package admin

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/proto"
)

// moveLeader transfers the leadership to the server in the parameter to. Without that, the leader
// chooses. ZooKeeper does not have this command.
func moveLeader(c *commands, r *request) reply {
	to := proto.NoServer
	if query := r.URL.Query(); query.Has("to") {
		id, err := strconv.ParseInt(query.Get("to"), 10, 64)
		if err != nil || proto.ServerID(id) == proto.NoServer {
			problem := fmt.Sprintf("to=%q: expected the id of a server", query.Get("to"))
			return reply{code: http.StatusBadRequest, err: problem}
		}
		to, r.visit.Event.Target = proto.ServerID(id), strconv.FormatInt(id, 10)
	}
	self := c.Report.Server().ServerID
	leader, err := c.Node.TransferLeadership(r.Context(), to)
	out := reply{data: object{{"server_id", int64(self)}}}
	if leader != proto.NoServer {
		out.data.set("leader_id", int64(leader))
	}
	switch {
	case errors.Is(err, status.ErrNotLeader):
		out.code, out.err = http.StatusMisdirectedRequest, err.Error()
	case err != nil:
		out.code, out.err = http.StatusConflict, err.Error()
	case leader != self:
		c.Log.Info("moved the leader", zap.Int64("to", int64(leader)),
			zap.String("by", r.RemoteAddr))
	}
	return out
}
