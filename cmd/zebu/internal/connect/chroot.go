package connect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"zebu/internal/client"
	"zebu/internal/text/userinput"
)

// CutChroot splits a value of --server into its servers and its chroot. A URL has no chroot.
func CutChroot(arg string) (servers, root string) {
	if strings.Contains(respell(arg), "://") {
		return arg, ""
	}
	servers, root = client.CutChroot(respell(arg))
	return servers, strings.TrimRight(root, "/")
}

// chroots returns the distinct chroots of the named servers.
func (o *Options) chroots() (roots []string) {
	for _, arg := range o.Servers {
		if _, root := CutChroot(arg); root != "" && !slices.Contains(roots, root) {
			roots = append(roots, root)
		}
	}
	return roots
}

// Chroot returns the chroot of the named servers, or "".
func (o *Options) Chroot() (string, error) {
	roots := o.chroots()
	if len(roots) > 1 {
		return "", fmt.Errorf("the servers have different chroots: %q", roots)
	}
	root := cmp.Or(roots...)
	if err := client.CheckPath(cmp.Or(root, "/")); err != nil {
		return "", fmt.Errorf("chroot: %w", err)
	}
	return root, nil
}

// WarnOfChroot tells the user that the command ignores the chroot, if there is one.
func (o *Options) WarnOfChroot() {
	for _, root := range o.chroots() {
		o.warn("ignoring the chroot " + root + ": this command covers the whole ensemble, and " +
			"uses full paths")
	}
}

// FullPath applies the chroot to a path. It refuses a path that already begins with the chroot.
func (t *Target) FullPath(path string) (string, error) {
	full, err := userinput.BelowRoot(t.Chroot, path)
	if err != nil {
		return "", fmt.Errorf("%w; specify the servers without a chroot, and use the full path", err)
	}
	return full, nil
}
