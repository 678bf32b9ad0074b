package links

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// maxBufferWarning is a key in [env.Problems].
const maxBufferWarning = "jute.maxbuffer"

// checkMaxBuffers logs a warning if a linked server has a different jute.maxbuffer. All members
// accept what the ensemble has committed, but some of them let clients write larger values than
// others do. ZooKeeper servers do not send their limit.
func (s *Set) checkMaxBuffers() {
	own := MaxBuffer(s.env.Config.Limits.MaxBuffer)
	var others []string
	for id := range s.links {
		if n := s.member.MaxBuffer(id); n != 0 && n != own {
			others = append(others, fmt.Sprintf("%d on server %d", n, id))
		}
	}
	text := ""
	if len(others) > 0 {
		slices.Sort(others)
		text = fmt.Sprintf("jute.maxbuffer is %d on this server, but %s: set the same value on "+
			"all servers", own, strings.Join(others, ", "))
	}
	changed := s.env.Problems.Set(maxBufferWarning, text)
	if changed && text != "" {
		s.env.Log.Warn(text)
	}
}

// MaxBuffer converts jute.maxbuffer to the type in which members send it.
func MaxBuffer(n int) int32 { return int32(min(n, math.MaxInt32)) }
