package server

import (
	"context"

	"zebu/internal/backup"
)

// backupAccess checks that a client may take snapshots of both APIs. Package guard decides that.
type backupAccess struct {
	s *Server
	r *backup.Request
}

func (*backupAccess) checkAddress(context.Context) error { return nil }

func (a *backupAccess) check() error { return a.r.Authorize() }
