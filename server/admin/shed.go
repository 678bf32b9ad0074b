package admin

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	"go.uber.org/zap"
)

// maxShedBody is the largest body of shed_connections, in bytes.
const maxShedBody = 4096

// shedConnections closes a share of the client connections, so that the clients spread over the
// servers again. The command is new in ZooKeeper 3.10.
func shedConnections(c *commands, r *request) reply {
	percentage, problem := readPercentage(r.Body)
	if problem != "" {
		return reply{code: http.StatusBadRequest, err: problem}
	}
	closed := c.Node.ShedConnections(percentage)
	r.visit.Event.Target = strconv.Itoa(percentage) + "%"
	c.Log.Info("shed connections", zap.Int("connections", closed),
		zap.Int("percentage", percentage), zap.String("by", r.RemoteAddr))
	return reply{data: object{
		{"connections_shed", int64(closed)},
		{"percentage_requested", int64(percentage)},
	}}
}

// readPercentage returns the percentage in a body, or ZooKeeper's text for what is wrong with it.
// As in ZooKeeper, the number may have quotes or a fraction.
func readPercentage(body io.Reader) (percentage int, problem string) {
	var fields struct{ Percentage json.Number }
	switch err := json.NewDecoder(io.LimitReader(body, maxShedBody)).Decode(&fields); {
	case errors.Is(err, io.EOF):
		return 0, "Request body is required"
	case err != nil:
		return 0, "Invalid JSON or failed to read request body: " + err.Error()
	case fields.Percentage == "":
		return 0, "Missing required field: percentage"
	}
	n, err := fields.Percentage.Float64()
	if err != nil || n < 0 || n > 100 {
		return 0, "Percentage must be between 0 and 100"
	}
	return int(n), ""
}
