package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/mvcc"
)

// check is one condition for a healthy server.
type check struct {
	name string
	test func(context.Context) error
}

// serveHealth answers /health, /livez and /readyz as etcd does. Unlike a learner of etcd, an
// observer counts as ready, because it serves all requests.
func (s *Server) serveHealth(mux *http.ServeMux) {
	mux.HandleFunc("/health", s.health)
	read := func(ctx context.Context) error { return s.tryRead(ctx, true) }
	local := check{"serializable_read", read}
	s.serveChecks(mux, "/livez", []check{{local.name, s.checkAlive}})
	s.serveChecks(mux, "/readyz", []check{
		{"data_corruption", s.checkCorruption},
		{"linearizable_read", func(ctx context.Context) error { return s.tryRead(ctx, false) }},
		{"non_learner", func(context.Context) error { return nil }},
		local,
	})
}

// checkAlive does a local read. A server whose keys differ is alive: a restart would not help it,
// and it is needed to find out which keys are right.
func (s *Server) checkAlive(ctx context.Context) error {
	if err := s.tryRead(ctx, true); !errors.Is(err, mvcc.ErrKeysDiffer) {
		return err
	}
	return nil
}

// tryRead does a read without a user.
func (s *Server) tryRead(ctx context.Context, serializable bool) error {
	if !serializable {
		if err := s.readIndex(ctx); err != nil {
			return err
		}
	}
	var read *mvcc.Read // a single key needs no further step
	err := s.readState(func(state *mvcc.Store) (err error) {
		read, err = state.StartRange(&pb.RangeRequest{Key: []byte{0}, KeysOnly: true, Limit: 1})
		return err
	})
	if err == nil {
		_, err = read.Finish()
	}
	return err
}

// alarms returns the alarms of a kind, or all for NONE.
//
// While puts are refused for lack of disk space, this member has the alarm NOSPACE too. That one is
// not stored: a full disk may have no room for it, and it must end without an operator.
func (s *Server) alarms(kind pb.AlarmType) (list []*pb.AlarmMember) {
	s.Node.Read(func(state *mvcc.Store) { list = state.Alarms(kind) })
	isAsked := kind == pb.AlarmType_NONE || kind == pb.AlarmType_NOSPACE
	isOwn := func(a *pb.AlarmMember) bool {
		return a.MemberID == s.member && a.Alarm == pb.AlarmType_NOSPACE
	}
	if isAsked && s.Node.RefusesPuts() && !slices.ContainsFunc(list, isOwn) {
		list = append(list, &pb.AlarmMember{MemberID: s.member, Alarm: pb.AlarmType_NOSPACE})
	}
	return list
}

func (s *Server) checkCorruption(context.Context) error {
	if len(s.alarms(pb.AlarmType_CORRUPT)) > 0 {
		return fmt.Errorf("alarm activated: %s", pb.AlarmType_CORRUPT)
	}
	return nil
}

// health answers /health. With serializable=true it checks only this server. With exclude=NOSPACE
// it ignores that alarm.
func (s *Server) health(w http.ResponseWriter, r *http.Request) {
	if onlyGet(w, r) {
		return
	}
	query := r.URL.Query()
	reason := s.healthProblem(r.Context(), query["exclude"], query.Get("serializable") == "true")
	answer := struct {
		Health string `json:"health"`
		Reason string `json:"reason"`
	}{fmt.Sprint(reason == ""), reason}
	b, err := json.Marshal(answer)
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case reason != "":
		s.calls.metrics.health.failures.Inc()
		s.Log.Warn("etcd health check failed", zap.String("reason", reason))
		http.Error(w, string(b), http.StatusServiceUnavailable)
	default:
		s.calls.metrics.health.successes.Inc()
		_, _ = w.Write(b)
	}
}

// healthProblem returns the reason why the server is unhealthy, in etcd's words, or "" if it is
// healthy.
func (s *Server) healthProblem(ctx context.Context, excluded []string, serializable bool) string {
	if err := s.checkProgress(); err != nil {
		return fmt.Sprintf("RANGE ERROR:%s", err)
	}
	for _, a := range s.alarms(pb.AlarmType_NONE) {
		if !slices.Contains(excluded, a.Alarm.String()) {
			return "ALARM " + a.Alarm.String()
		}
	}
	if !serializable && !s.hasLeader() {
		return "RAFT NO LEADER"
	}
	if err := s.tryRead(ctx, serializable); err != nil {
		return fmt.Sprintf("RANGE ERROR:%s", err)
	}
	return ""
}

// serveChecks serves all checks together at path, except those that a request excludes. It also
// serves each check at its own path.
func (s *Server) serveChecks(mux *http.ServeMux, path string, checks []check) {
	serve := func(path string, checks []check) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if !onlyGet(w, r) {
				s.answerChecks(w, r, path, checks)
			}
		})
	}
	serve(path, checks)
	for _, c := range checks {
		serve(path+"/"+c.name, []check{c})
	}
}

func (s *Server) answerChecks(w http.ResponseWriter, r *http.Request, path string, checks []check) {
	query := r.URL.Query()
	var report strings.Builder
	failed := false
	for _, c := range checks {
		if len(checks) > 1 && slices.Contains(query["exclude"], c.name) {
			continue
		}
		err := s.checkProgress()
		if err == nil {
			err = c.test(r.Context())
		}
		s.calls.metrics.health.recordCheck(path, c.name, err)
		if err != nil {
			failed = true
			fmt.Fprintf(&report, "[-]%s failed: %v\n", c.name, err)
		} else {
			fmt.Fprintf(&report, "[+]%s ok\n", c.name)
		}
	}
	if failed {
		s.Log.Warn("etcd health check failed",
			zap.String("path", path), zap.String("reason", report.String()))
		http.Error(w, report.String(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if query.Has("verbose") {
		fmt.Fprint(w, report.String())
	}
	fmt.Fprint(w, "ok\n")
}
