package mirror

import "time"

func init() { checkInterval = 10 * time.Millisecond }
