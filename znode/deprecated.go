package znode

import "zebu/quorum"

// Reconfigured is the former name of [Planner.ProposedConfig].
//
// Deprecated: use [Planner.ProposedConfig].
func (p *Planner) Reconfigured() *quorum.Config { return p.ProposedConfig() }

// View is the former name of [Image].
//
// Deprecated: use [Image].
type View = Image

// View is the former name of [Tree.Image].
//
// Deprecated: use [Tree.Image].
func (t *Tree) View() *Image { return t.Image() }
