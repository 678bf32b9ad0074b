package treecopy

import "time"

func init() { checkInterval, pageSize = 10*time.Millisecond, 3 }
