package treecopy

import "time"

// ACLPolicy selects how access control lists are copied.
type ACLPolicy string

// ACLCopy copies ACLs. ACLOpen gives every node the open ACL. ACLSkip gives new nodes the open ACL
// and does not change the ACLs of existing nodes. A copy to or from etcd, which has no ACLs, never
// changes those of existing nodes. With ACLCopy, it gives new nodes their [InheritedACL].
const (
	ACLCopy ACLPolicy = "copy"
	ACLOpen ACLPolicy = "open"
	ACLSkip ACLPolicy = "skip"
)

// Options configure a copy.
type Options struct {
	Source, Destination         Location
	SourceAuth, DestinationAuth []Auth
	ACL                         ACLPolicy
	Ephemerals                  bool     // copy ephemeral nodes, as persistent ones
	Delete                      bool     // delete nodes that the source does not have
	Include, Exclude            []string // patterns, see docs/reference/copy.md
	DryRun                      bool
	// Concurrency is the number of nodes read at the same time. The default is 128.
	Concurrency int
	// Patience is how long to try to reconnect when the connection to one end is lost.
	Patience time.Duration
	// CounterSteps is by how much the counter of one node's sequential children is advanced at
	// most. The default is [DefaultCounterSteps]. If it is negative, no counter is advanced.
	CounterSteps int
	// Report, if set, is called for every step of a dry run and every difference that a comparison
	// finds.
	Report func(Step)
	// Warn, if set, is called for every node that could not be copied, and with [ErrCounterBehind].
	Warn func(path string, err error)
	// Notify, if set, receives news from [Mirror.Follow], such as the loss of the source.
	Notify func(text string)
}

// Step is a change that a dry run would make (create, set, acl, delete, counter), a difference
// that a comparison has found (missing, data, acl, extra, counter), or a node that a restore leaves
// although it differs (differs). The path is relative to the root. In a restore it is the whole
// path or key.
type Step struct {
	What string `json:"what"`
	Path string `json:"path"`
}

// OptionError reports a wrong option.
type OptionError struct{ error }

func (e *OptionError) Unwrap() error { return e.error }
