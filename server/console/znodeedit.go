package console

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path"
	"time"

	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

const (
	closeTimeout = 2 * time.Second
	// unusedAddr is the address for a session inside the process. The server may have no port.
	unusedAddr = "127.0.0.1:2181"
	// requestOverhead is the size of a request without its path, data and ACL, in bytes.
	requestOverhead = 24
)

type znodeEdit struct {
	Path  string
	Data  []byte
	Mzxid string // the mzxid that the user has loaded
}

// dialAs returns a function that connects to this server with the user's identities.
func (c *console) dialAs(r *request) client.DialFunc {
	return func(context.Context, string, string) (net.Conn, error) {
		return c.Server.DialLocal(r.remote(), r.ids)
	}
}

// withSession calls f with a new client session that has the user's identities.
func (c *console) withSession(r *request, f func(*client.Client) error) error {
	session, err := client.New(client.Options{Servers: unusedAddr, Dial: c.dialAs(r)})
	if err != nil {
		return err
	}
	err = f(session)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), closeTimeout)
	defer cancel()
	_ = session.Close(ctx) // if it fails, the session expires
	return err
}

// edit checks a change, makes it with f and logs it.
func (c *console) edit(
	r *request, op string, in *znodeEdit, f func(*client.Client) error,
) (any, error) {
	if !znode.ValidatePath(in.Path) {
		return nil, errPath
	}
	if limit := c.Config.Limits.MaxBuffer; len(in.Path)+len(in.Data)+requestOverhead > limit {
		return nil, fail(http.StatusRequestEntityTooLarge,
			fmt.Sprintf("The data is too large: jute.maxbuffer is %d bytes.", limit))
	}
	if err := c.withSession(r, f); err != nil {
		return nil, err
	}
	c.Log.Info("znode changed in the console",
		zap.String("operation", op), zap.String("path", in.Path), zap.String("by", r.RemoteAddr))
	return struct{}{}, nil
}

// createZnode creates a persistent znode with the ACL of its parent.
func (c *console) createZnode(r *request, in *znodeEdit) (any, error) {
	return c.edit(r, "create", in, func(s *client.Client) error {
		// getACL would hide the password hashes from a user without the permission ADMIN.
		var acl []proto.ACL
		c.Server.ReadState(func(rep *replica.Replica) {
			if parent := rep.Tree().Lookup(path.Dir(in.Path)); parent != nil {
				acl = rep.Tree().ACL(parent)
			}
		})
		if acl == nil {
			return proto.ErrNoNode
		}
		_, _, err := s.Create(r.ctx, client.Create{Path: in.Path, Data: in.Data, ACL: acl})
		return err
	})
}

func (c *console) setZnode(r *request, in *znodeEdit) (any, error) {
	return c.edit(r, "setData", in, func(s *client.Client) error {
		version, err := in.version(r.ctx, s)
		if err == nil {
			_, err = s.Set(r.ctx, in.Path, in.Data, version)
		}
		return err
	})
}

func (c *console) deleteZnode(r *request, in *znodeEdit) (any, error) {
	return c.edit(r, "delete", in, func(s *client.Client) error {
		version, err := in.version(r.ctx, s)
		if err != nil {
			return err
		}
		return s.Delete(r.ctx, in.Path, version)
	})
}

// version returns the version of the znode if it has not changed since the user loaded it. It
// compares zxids, because a znode that was deleted and created again can have the same version.
func (e *znodeEdit) version(ctx context.Context, s *client.Client) (int32, error) {
	if err := s.Sync(ctx, e.Path); err != nil {
		return 0, err
	}
	st, err := s.Exists(ctx, e.Path, false)
	if err == nil && st.Mzxid.String() != e.Mzxid {
		return 0, errChanged
	}
	return st.Version, err
}
