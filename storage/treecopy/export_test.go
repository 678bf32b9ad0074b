package treecopy

import "time"

func init() { checkInterval, retryInterval, pageSize = 10*time.Millisecond, 50*time.Millisecond, 3 }
