// Package backup tests zebu backup and zebu restore with running servers and real clients.
//
// This package only tests zebu, and is not meant for other modules.
package backup
