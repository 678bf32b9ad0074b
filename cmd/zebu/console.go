package main

import (
	"net/http"

	"zebu/internal/access/guard"
	"zebu/internal/tool/console"
	"zebu/server"
)

// console returns the handler of the console, which the AdminServer serves.
func (l launch) console(s *server.Server, api *etcdAPI, g *guard.Guard) http.Handler {
	o := console.Options{
		Server: s, Config: l.cfg, Log: l.log, Guard: g, Dial: dialPlain,
	}
	if l.cfg.Client.SecureAddr.IsSet() {
		o.Dial = dialAsServer(l.cfg)
	}
	if api != nil {
		o.Etcd = api.server.LocalConn()
	}
	return console.New(o)
}
