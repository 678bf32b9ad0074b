//go:build !unix

package backend

func (p *process) files() files {
	p.t.Skip("needs SIGSTOP, which this system lacks")
	return nil
}
