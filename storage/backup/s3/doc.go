// Package s3 copies a directory of backups to an S3-compatible store, and fetches them for a
// restore. docs/object-storage.md is the manual. No server uses this package.
//
// # Objects
//
// Each file of a backup is cut into pieces of at most 8 MiB. So an upload needs little memory,
// continues where it was interrupted, and leaves no multipart uploads behind. A piece has the key
//
//	PREFIX/SERIES/BACKUP/FILE.START-END.TIME
//
// It contains a line of JSON with its name, the bytes from START to END, and a SHA-256 of both. All
// of that may be encrypted with age. The keys alone tell an uploader where to continue, so it needs
// no private key.
//
// If a manifest describes the log up to END, the line also has that manifest, and TIME is its time
// in milliseconds. Otherwise TIME is 0. The empty file "complete" follows the files of a snapshot,
// and has their manifest.
//
// Files only grow, so pieces may overlap, as they do after an answer of the store was lost.
//
// # One history in a series
//
// An uploader records each key in a local journal before the upload. The journal is rolled back or
// cloned with the directory, so an object that it lacks comes from another copy of that directory.
// The uploader then starts a new series. It looks for such objects before its first uploads, after
// each pause, and periodically. Stores have no portable lock, so two copies can still write at the
// same moment. Then both leave the series, and a restore refuses the part in which they differ.
//
// # Logs do not wait for snapshots
//
// A snapshot may take long to upload. Its log is uploaded meanwhile, and a restore appends that log
// to the one of the backup before.
package s3
