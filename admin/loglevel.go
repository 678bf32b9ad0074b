package admin

import (
	"fmt"
	"net/http"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// logLevelCommands are commands that ZooKeeper does not have. GET returns the level of the server's
// log. POST and PUT set it to the parameter level. These two require the same permissions as
// snapshot.
var logLevelCommands = []*command{
	{names: []string{"log_level"}, noServingCheck: true, run: logLevel},
	{names: []string{"log_level"}, noServingCheck: true, auth: true, mutates: true, method: http.MethodPost, run: setLogLevel},
	{names: []string{"log_level"}, noServingCheck: true, auth: true, mutates: true, method: http.MethodPut, run: setLogLevel},
}

func logLevel(c *commands, _ *request) reply {
	return reply{data: object{{"level", c.Level.String()}}}
}

func setLogLevel(c *commands, r *request) reply {
	name := r.URL.Query().Get("level")
	level, err := zapcore.ParseLevel(name)
	if err != nil || name == "" || level > zapcore.ErrorLevel {
		return reply{code: http.StatusBadRequest, err: fmt.Sprintf("level %q: expected debug, info, warn or error", name)}
	}
	c.Level.SetLevel(level)
	c.Log.Info("log level changed", zap.Stringer("level", level), zap.String("by", r.RemoteAddr))
	return logLevel(c, r)
}
