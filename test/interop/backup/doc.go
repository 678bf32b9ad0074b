// Package backup tests zebu backup and zebu restore with running servers and real clients.
package backup
