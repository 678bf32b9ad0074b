package admin

import "net/http"

const consolePath = "/console"

// addConsole serves the console and redirects / to it, unless the commands have its path.
func addConsole(mux *http.ServeMux, o Options) {
	if o.Console == nil || o.CommandURL == consolePath {
		return
	}
	mux.Handle(consolePath+"/", http.StripPrefix(consolePath, o.Console))
	mux.Handle("GET /{$}", http.RedirectHandler(consolePath+"/", http.StatusFound))
}
