package console

import (
	"net/http"
	"slices"
	"strings"

	"zebu/internal/client"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/httpaccess"
	"zebu/znode"
)

type aclEdit struct {
	Path string
	// Czxid and ACLVersion identify the ACL that the user has loaded.
	Czxid      string
	ACLVersion int32
	ACL        []editedEntry
	Preview    bool
}

type editedEntry struct {
	aclEntry
	// Keep is the index of the loaded entry whose identity this one has. The page does not know
	// the hashes of passwords.
	Keep     *int
	Password string // makes ID the name of a user of the scheme digest
}

// aclPreview says what a new ACL takes from the user.
type aclPreview struct {
	Lost int32 `json:"lost"` // permissions
	// Unnamed is true if the ACL of / no longer names the user, who then counts as anonymous.
	Unnamed bool `json:"unnamed"`
}

// setACL replaces the ACL of a znode, or says what that would mean for the user.
func (c *console) setACL(r *request, in *aclEdit) (any, error) {
	if !znode.ValidatePath(in.Path) {
		return nil, errPath
	}
	if len(in.ACL) == 0 || len(in.ACL) > pageSize {
		return nil, fail(http.StatusBadRequest, "An ACL needs between 1 and 200 entries.")
	}
	var old []proto.ACL
	var err error
	c.Server.ReadState(func(rep *replica.Replica) { old, err = in.loadedACL(rep.Tree(), r.ids) })
	if err != nil {
		return nil, err
	}
	acl := make([]proto.ACL, len(in.ACL))
	for i, e := range in.ACL {
		acl[i].Perms = e.Perms & proto.PermAll
		if acl[i].ID, err = c.identityOf(r, &e, old); err != nil {
			return nil, err
		}
	}
	if err := checkInherit(old, acl, c.Server.Roster()); err != nil {
		return nil, err
	}
	if in.Preview {
		return c.previewACL(r, in.Path, old, acl), nil
	}
	return c.edit(r, "setACL", &znodeEdit{Path: in.Path}, func(s *client.Client) error {
		_, err := s.SetACL(r.ctx, in.Path, acl, in.ACLVersion)
		return err
	})
}

// checkInherit refuses the marker for inheritance alone, and adding it while a voter ignores it.
func checkInherit(old, acl []proto.ACL, members *memberinfo.Roster) error {
	if client.IsEmptyACL(acl) {
		return fail(http.StatusBadRequest, "Inheritance alone grants nothing. Add an entry.")
	}
	if !proto.Inherits(acl) || proto.Inherits(old) {
		return nil
	}
	if older := members.OlderVoters(); len(older) > 0 {
		return fail(http.StatusBadRequest, "Inheritance is not supported by "+
			journal.NameServers(older)+". While Apache ZooKeeper or an older zebu leads, new "+
			"znodes are open to anyone. Upgrade all voters first.")
	}
	return nil
}

// loadedACL returns the ACL that the user has loaded, if it still applies and may be changed.
func (e *aclEdit) loadedACL(tree *znode.Tree, ids []proto.ID) ([]proto.ACL, error) {
	n := tree.Lookup(e.Path)
	if n == nil {
		return nil, proto.ErrNoNode
	}
	if !tree.Permits(tree.ACL(n), proto.PermAdmin, ids) {
		return nil, proto.ErrNoAuth
	}
	var st proto.Stat
	tree.Stat(n, &st)
	if st.Czxid.String() != e.Czxid || st.Aversion != e.ACLVersion {
		return nil, errChanged
	}
	return slices.Clone(tree.ACL(n)), nil
}

func (c *console) identityOf(r *request, e *editedEntry, old []proto.ACL) (proto.ID, error) {
	switch {
	case e.Keep != nil && (*e.Keep < 0 || *e.Keep >= len(old)):
		return proto.ID{}, errChanged
	case e.Keep != nil:
		return old[*e.Keep].ID, nil
	case e.Scheme != "digest":
		return proto.ID{Scheme: e.Scheme, ID: e.ID}, nil
	case strings.Contains(e.ID, ":") == (e.Password != ""):
		return proto.ID{}, fail(http.StatusBadRequest,
			"The digest scheme requires a user and a password, or USER:HASH without a password.")
	case e.Password == "":
		return proto.ID{Scheme: e.Scheme, ID: e.ID}, nil
	}
	// The hash depends on the settings, so it is taken from a visitor with this password.
	login := e.ID + ":" + e.Password
	v := httpaccess.Visit{Scheme: e.Scheme, Data: login, Remote: r.remote().Addr()}
	if err := c.Guard.Inspect(r.ctx, httpaccess.Znodes, &v, &httpaccess.Facts{}); err != nil {
		return proto.ID{}, err
	}
	i := slices.IndexFunc(v.IDs, func(id proto.ID) bool { return id.Scheme == e.Scheme })
	if i < 0 {
		return proto.ID{}, proto.ErrInvalidACL
	}
	return v.IDs[i], nil
}

func (c *console) previewACL(r *request, path string, old, acl []proto.ACL) (p aclPreview) {
	c.Server.ReadState(func(rep *replica.Replica) {
		tree := rep.Tree()
		wasNamed, isNamed := true, true
		for bit := proto.PermRead; bit <= proto.PermAdmin; bit <<= 1 {
			if tree.Permits(old, bit, r.ids) && !tree.Permits(acl, bit, r.ids) {
				p.Lost |= bit
			}
			wasNamed = wasNamed && tree.PermitsExplicitly(old, bit, r.ids)
			isNamed = isNamed && tree.PermitsExplicitly(acl, bit, r.ids)
		}
		p.Unnamed = path == "/" && wasNamed && !isNamed
	})
	return p
}
