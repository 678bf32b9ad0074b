// Package launch opens the files of a server for zkServer.sh. A shell that runs as root would write
// through the links of other users.
package launch
