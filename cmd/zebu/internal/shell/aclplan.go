package shell

import (
	"context"
	"errors"
	"slices"

	"zebu/proto"
)

// maxACLRounds limits how often setAcl -R writes the nodes that clients have created meanwhile.
const maxACLRounds = 10

// aclPlan collects the writes of a setAcl.
type aclPlan struct {
	change  func(*node) (*aclChange, error) // returns nil for a node that needs no write
	pending []*aclChange
	czxids  map[string]proto.Zxid // of the added nodes, by path
	nodes   int                   // the number of added nodes
}

func newACLPlan(change func(*node) (*aclChange, error)) *aclPlan {
	return &aclPlan{change: change, czxids: map[string]proto.Zxid{}}
}

func (p *aclPlan) add(n *node) error {
	p.nodes++
	p.czxids[n.path] = n.stat.Czxid
	change, err := p.change(n)
	if change != nil {
		p.pending = append(p.pending, change)
	}
	return err
}

// applyACLPlan writes the ACLs and counts them. A node that is created before its parent gets the
// marker does not inherit the new ACL, so with -R it then looks for such nodes until there is none.
func (c *call) applyACLPlan(ctx context.Context, p *aclPlan) (changed int64, _ error) {
	hasMarker := func(a *aclChange) bool { return proto.Inherits(a.acl) }
	repeats := c.has("R") && slices.ContainsFunc(p.pending, hasMarker)
	for range maxACLRounds {
		n, err := c.writeACLs(ctx, p.pending)
		changed, p.pending = changed+n, nil
		if err == nil && repeats {
			err = c.addNewNodes(ctx, p)
		}
		if err != nil || len(p.pending) == 0 {
			return changed, err
		}
	}
	return changed, &hintedError{
		errors.New("Clients keep creating nodes with other ACLs, such as " + p.pending[0].path),
		"Stop these clients, and run the command again.",
	}
}

// addNewNodes adds the nodes that p lacks, unless they have an ACL that the command has produced.
// Only the server knows these ACLs, because it expands the scheme auth.
func (c *call) addNewNodes(ctx context.Context, p *aclPlan) error {
	produced, isReadable := map[string]bool{}, false
	err := c.eachACL(ctx, func(n *node) error {
		isReadable = true
		czxid, isKnown := p.czxids[n.path]
		switch text := aclText(n.acl); {
		case isKnown && czxid == n.stat.Czxid:
			produced[text] = true
		case !produced[text]:
			return p.add(n)
		}
		return nil
	})
	if !isReadable && errors.Is(err, proto.ErrNoAuth) {
		c.printInfo("Warning: cannot check for nodes that were created meanwhile, because the new " +
			"ACL does not let you read. If clients were writing, repeat the command as its owner.")
		return nil
	}
	return err
}
