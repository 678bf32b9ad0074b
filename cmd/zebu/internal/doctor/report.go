package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/conf/checklist"
	"zebu/conf/zkreleases"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/quorum"
	"zebu/server/configcheck"
)

// Report is the result of 'zebu doctor'. Scripts read it as JSON.
type Report struct {
	Servers   []statusreport.Server `json:"servers"`
	Nodes     int                   `json:"examinedNodes"`
	Findings  []Finding             `json:"findings"`
	Migration *Verdict              `json:"migration,omitempty"` // nil without a zoo.cfg
	// Members is the configuration that the first serving server reports, or nil.
	Members *quorum.Config `json:"-"`
}

// Examine queries the servers, reads their state and checks it. If config names a file, it also
// checks that zoo.cfg.
func (c *Collector) Examine(ctx context.Context, t *connect.Target, config conf.Options) *Report {
	q := statusreport.NewQuery(ctx, t).AlsoByHTTP(t)
	ensemble := q.Run(ctx)
	state := newState(ensemble)
	state.Members, state.Target = q.Members, t
	// An address that is only a guess must not get the credentials, and a URL has no sessions.
	state.Servers = slices.DeleteFunc(state.Servers, func(s *Server) bool {
		isMember := func(m connect.Member) bool { return m.Client == s.Addr }
		return !slices.ContainsFunc(q.Members, isMember)
	})
	if config.File != "" {
		state.addConfig(config)
	}
	if own := t.Config(); own != nil {
		state.Loopbacks = configcheck.LoopbackWarnings(ctx, own)
		state.Unfit, state.HasSettings = checklist.Unfit(own), true
	}
	state.Production = c.Production
	c.Dial, c.Timeout, c.Auth, c.Login = t.Dial, t.Timeout, t.Auth, t.Login
	c.Collect(ctx, state)
	r := &Report{Servers: ensemble.Servers, Nodes: state.Nodes(), Findings: Check(state)}
	if len(state.Servers) > 0 {
		r.Members = state.Servers[0].members
	}
	if state.HasConfig {
		r.Migration = judgeMigration(state, r.Findings)
	}
	return r
}

func newState(e *statusreport.Report) *State {
	state := &State{Named: len(e.Servers), Problems: e.Problems, Warnings: e.Warnings}
	for _, s := range e.Servers {
		switch s.Role {
		case statusreport.Down, statusreport.Looking:
			state.absent = append(state.absent, s)
			continue
		case statusreport.Unknown:
			continue
		}
		server := &Server{
			Addr:          s.Address,
			Version:       statusreport.ShortVersion(s.Version),
			Mode:          s.Role,
			Zxid:          s.LastZxid,
			Outstanding:   *s.Outstanding,
			id:            s.ID,
			isVendorBuild: zkreleases.IsVendorBuild(s.Version),
		}
		if s.Lag != nil {
			server.Lag = *s.Lag
		}
		state.Servers = append(state.Servers, server)
	}
	return state
}

// addConfig checks a zoo.cfg, which may be that of another machine.
func (s *State) addConfig(o conf.Options) {
	c, errs := conf.Inspect(o)
	errs = append(errs, c.StartErrors()...)
	s.HasConfig = true
	for _, failure := range slices.DeleteFunc(errs, configcheck.IsMissingMyID) {
		s.ConfigErrors = append(s.ConfigErrors, failure.Error())
	}
	s.config, s.MaxBuffer = c, c.Limits.MaxBuffer
	configcheck.WarnOfLostOptions(c)
	for _, warning := range c.Warnings() {
		if configcheck.IsLost(warning) && s.hasApache() {
			s.LostSettings = append(s.LostSettings, warning.String())
		} else {
			s.ConfigWarnings = append(s.ConfigWarnings, warning.String())
		}
	}
}

// Err returns an error if there is a problem or a warning.
func (r *Report) Err() error {
	if len(r.Findings) > 0 && r.Findings[0].Severity != Note {
		return errors.New("the ensemble needs attention")
	}
	return nil
}

// WriteJSON prints the report for scripts.
func (r *Report) WriteJSON(w io.Writer) error {
	e := ui.IndentedJSON(w)
	e.SetEscapeHTML(true)
	return e.Encode(r)
}

// WriteText prints the servers and the findings.
func (r *Report) WriteText(w io.Writer) error {
	_, err := io.WriteString(terminal.Writer(w), r.text())
	return err
}

func (r *Report) text() string {
	var b strings.Builder
	b.WriteString((&statusreport.Report{Servers: r.Servers}).Text())
	counts := map[Severity]int{}
	for _, f := range r.Findings {
		counts[f.Severity]++
		fmt.Fprintf(&b, "\n%s: %s\n", strings.ToUpper(string(f.Severity)), f.Check)
		for _, detail := range f.Details {
			fmt.Fprintf(&b, "  - %s\n", terminal.Line(detail))
		}
		if f.Omitted > 0 {
			fmt.Fprintf(&b, "  - and %d more\n", f.Omitted)
		}
		writeHint(&b, f.Hint)
	}
	fmt.Fprintf(&b, "\nProblems: %d. Warnings: %d. Notes: %d. Nodes examined: %d.\n",
		counts[Problem], counts[Warning], counts[Note], r.Nodes)
	b.WriteString(checklistLine(r.Findings))
	if r.Migration != nil {
		fmt.Fprintln(&b, "Migration:", r.Migration.Text)
	}
	return b.String()
}

// writeHint writes an indented paragraph of at most 80 columns.
func writeHint(b *strings.Builder, advice string) {
	line := " "
	for word := range strings.FieldsSeq(advice) {
		if len(line)+1+len(word) > 80 {
			fmt.Fprintln(b, line)
			line = " "
		}
		line += " " + word
	}
	fmt.Fprintln(b, line)
}
