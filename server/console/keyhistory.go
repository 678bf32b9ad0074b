package console

import (
	"fmt"
	"os"
	"slices"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/server/httpaccess"
	"zebu/storage/dump"
	"zebu/storage/timetravel"
)

// keyHistory returns the versions of a key, and the deletions of the keys that begin with it.
func (c *console) keyHistory(j *job, in *historyQuery) (any, error) {
	now := c.Server.Etcd() // first, so that complete logs reach its revision
	search := dump.Search{Only: timetravel.Selection{Path: string(in.Name) + "*"}, Etcd: true}
	var findClients string
	search.Audit, findClients = c.auditLog(j, search.Only.Path)
	out, err := c.searchHistory(j, in, search)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(out.Deletions, func(d deletion) bool { return d.Addresses == nil }) {
		out.FindClients = findClients
	}
	if in.Until == "" && out.revision < now.Revision && now.Revision > 1 {
		first := max(out.revision, now.Compact) + 1
		last := now.Revision
		if in.UntilRevision != 0 {
			last = min(last, in.UntilRevision)
		}
		out.Revisions = &revisionList{Deletions: []revisionRow{}, Compacted: max(0, now.Compact)}
		err = c.eachDeletedKey(j, in.Name, first, last, out.Revisions.add)
	}
	return out, err
}

// auditLog returns this server's audit log if the user may see it, and says how to find the clients
// that it lacks.
func (c *console) auditLog(j *job, keys string) (log *dump.OwnAudit, findClients string) {
	if !c.Config.Audit {
		return nil, "Only the audit log records the addresses of etcd clients. To see them here in " +
			"future, set audit.enable=true and zebu.audit.file on all servers."
	}
	v := httpaccess.NewVisit(j.Request, "")
	_ = v.ReadEtcdUser(j.Request) // an invalid header names no user
	if c.Guard.Admit(j.ctx, httpaccess.Administration, v) != nil {
		return nil, "Sign in as an administrator to see the clients' addresses from the audit log."
	}
	words := []string{keys, ui.AbsPath(c.Config.DataDir)}
	if c.Config.DataLogDir != c.Config.DataDir {
		words = append(words, "--log-dir", ui.AbsPath(c.Config.DataLogDir))
	}
	command := "zebu history " + terminal.ShellWords(words...) + " --audit FILE"
	file := c.Config.AuditFile
	if file.Path == "" {
		return nil, "The addresses of etcd clients are in the log of the server that received the " +
			"request. Save it as FILE, and run: " + command + ". With zebu.audit.file, they appear here."
	}
	log = &dump.OwnAudit{Files: []string{file.Path}, Pace: func() { _ = j.pace() }}
	if c.Config.Distributed() {
		log.Server = c.Server.ID()
	}
	for i := 1; i <= file.Keep; i++ {
		older := fmt.Sprint(file.Path, ".", i)
		if _, err := os.Stat(older); err == nil {
			log.Files = slices.Insert(log.Files, 0, older)
		}
	}
	return log, "Only the server that received a request knows the client's address. Open its " +
		"console, or pass its audit log to: " + command
}
