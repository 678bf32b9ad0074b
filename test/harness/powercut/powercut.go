// Package powercut tests that a command survives a power cut or a failed call at any point.
//
// The command runs on a real directory, and needs no hook: [Sweep] intercepts the system calls of
// its goroutine, and of the programs that it starts. It does not see those of other goroutines, so
// their writes cannot fail, and their fsyncs do not count. Badger's tables are the exception.
//
// # What survives a power cut
//
//   - A file has the contents of its last fsync, or its current ones.
//   - Each change of a directory since its last fsync may be lost, regardless of the others.
//   - A rename is durable once its target directory is fsynced, and never loses the file. A file
//     that has moved to another directory may also keep its old name, until that one is fsynced.
//   - An exchange of two names in one directory is atomic.
//
// Owners, permissions and partly written blocks are not modelled.
//
// Sweep tries the extremes: all changes, none, and only or all but one change or one directory.
package powercut

// Command is a command that changes files.
type Command struct {
	// Dir has all files that matter. Those that exist at the start count as durable.
	Dir string
	// Scratch has patterns for the names of temporary files and directories. Of the states that
	// differ only inside these, one is checked.
	Scratch []string
	// Run runs the command, many times, and not in the test's goroutine. It calls note if it has an
	// effect outside of Dir, such as an upload or a report of progress.
	Run func(note func(string)) error
	// Check is called with each state in Dir, and may change it. Unless the state is Done, it
	// typically runs the command again.
	Check func(State)
	// Quick is for a slow command. Only some of its calls fail, only the latest change is kept
	// alone, and only the creation of a directory is lost alone.
	Quick bool
}

// State describes how far a command has come.
type State struct {
	Done      bool   // it has reported success
	HasFailed bool   // one of its calls has failed
	Note      string // its last note
}
