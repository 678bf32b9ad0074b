package lab

import "slices"

// This file has the client of section 4.1 of the PBFT paper.

// pbftReply is a REPLY. The result of a request is its sequence number.
type pbftReply struct{ server, seq, primary int }

// usesPBFT reports whether the client's commands are PBFT requests.
func (c *client) usesPBFT() bool { return c.w.protocol.Name() == PBFT && c.group.Read != ReadLocal }

// multicast sends a request to all servers. The backups then wait for it, and replace the primary
// if it is not executed.
func (c *client) multicast(cmd *Command) {
	for _, id := range c.w.initialVoters {
		s := c.w.servers[id-1]
		c.w.after(c.w.clientLatency(), func() {
			if s.up {
				c.arrive(s, cmd)
			}
		})
	}
}

// handlePBFTReply accepts a result when f+1 servers have sent it. At least one of them is correct.
func (c *client) handlePBFTReply(cmd *Command, r pbftReply) {
	sameServer := func(o pbftReply) bool { return o.server == r.server }
	if cmd.Done != 0 || slices.ContainsFunc(cmd.replies, sameServer) {
		return
	}
	cmd.replies = append(cmd.replies, r)
	matching := 0
	for _, o := range cmd.replies {
		if o.seq == r.seq {
			matching++
		}
	}
	if matching <= c.w.maxByzantine() {
		return
	}
	cmd.Server, cmd.replies = r.server, nil
	if c.group.Writers {
		c.handleWriteReply(cmd, r.seq-1)
	} else {
		c.handleReadReply(cmd, r.server, r.seq)
	}
	c.leader = r.primary
}
