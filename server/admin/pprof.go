package admin

import (
	"io"
	"net/http"
	"net/http/pprof"
	"time"

	"zebu/internal/security/audit"
	"zebu/server/httpaccess"
)

const pprofPath = "/debug/pprof"

// addProfiles serves Go's profiles, unless the commands have their path.
func addProfiles(mux *http.ServeMux, o Options) {
	if !o.Pprof || o.CommandURL == pprofPath {
		return
	}
	mux.HandleFunc(pprofPath+"/", func(w http.ResponseWriter, r *http.Request) {
		v := newVisit(r, audit.Profile)
		_ = v.ReadEtcdUser(r) // an invalid header names no user
		v.Event.Target = r.URL.Path
		if err := o.Guard.Admit(r.Context(), httpaccess.Diagnostics, v); err != nil {
			refused := refusalReply(err)
			http.Error(w, refused.err, refused.code)
			return
		}
		o.Guard.Record(v, audit.Success)
		// An earlier command may have set deadlines. The client chooses how long a profile takes.
		rc := http.NewResponseController(w)
		_ = rc.SetReadDeadline(time.Time{})
		_ = rc.SetWriteDeadline(time.Time{})
		serveProfile(w, r)
	})
}

func serveProfile(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case pprofPath + "/cmdline":
		_, _ = io.WriteString(w, "zebu") // the arguments can contain passwords
	case pprofPath + "/profile":
		pprof.Profile(w, r)
	case pprofPath + "/symbol":
		pprof.Symbol(w, r)
	case pprofPath + "/trace":
		pprof.Trace(w, r)
	default:
		pprof.Index(w, r)
	}
}
