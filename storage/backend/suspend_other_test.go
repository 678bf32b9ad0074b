//go:build !unix

package backend

func (p *process) files() dirContents {
	p.t.Skip("needs SIGSTOP, which this system lacks")
	return nil
}
