// Package shell is zebu's shell, `zebu cli`. It has every command of zkCli in Apache ZooKeeper 3.9,
// with the same flags, output and exit codes, and some of its own: tree, find, grep, du, watch,
// diff, export and import.
//
// It runs a single command, a script from standard input, or an interactive session with completion
// and history. dist/zkCli.sh runs it in [Options.Compat] mode, which also copies zkCli's banners,
// messages and exit codes, so that scripts written for zkCli keep working.
//
// Each command is an entry in the table [commands] and a function that takes a [call]. Commands
// print their results with [call.emit], which takes them both as text and as a value for JSON.
package shell
