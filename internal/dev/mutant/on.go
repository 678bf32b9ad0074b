package mutant

// WatchSetAfterRead is the name of a bug.
const WatchSetAfterRead = "WatchSetAfterRead"

// On reports false. Only patched code has bugs.
func On(string) bool { return false }
