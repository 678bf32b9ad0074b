package admin

import (
	"fmt"
	"net/http"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/internal/security/audit"
	"zebu/server/httpaccess"
)

// logLevelCommands are commands that ZooKeeper does not have. GET returns the level of the server's
// log. POST and PUT set it to the parameter level. These two require the same permissions as
// snapshot.
var logLevelCommands = []*command{
	{names: []string{"log_level"}, noServingCheck: true, need: httpaccess.Reports, run: logLevel},
	setLogLevelCommand(http.MethodPost),
	setLogLevelCommand(http.MethodPut),
}

func setLogLevelCommand(method string) *command {
	return &command{
		names:          []string{"log_level"},
		method:         method,
		noServingCheck: true,
		need:           httpaccess.Administration,
		audit:          audit.SetLogLevel,
		mutates:        true,
		run:            setLogLevel,
	}
}

func logLevel(c *commands, _ *request) reply {
	return reply{data: object{{"level", c.Level.String()}}}
}

func setLogLevel(c *commands, r *request) reply {
	name := r.URL.Query().Get("level")
	level, err := zapcore.ParseLevel(name)
	if err != nil || name == "" || level > zapcore.ErrorLevel {
		return reply{
			code: http.StatusBadRequest,
			err:  fmt.Sprintf("level %q: expected debug, info, warn or error", name),
		}
	}
	c.Level.SetLevel(level)
	r.visit.Event.Target = level.String()
	c.Log.Info("log level changed", zap.Stringer("level", level), zap.String("by", r.RemoteAddr))
	return logLevel(c, r)
}
