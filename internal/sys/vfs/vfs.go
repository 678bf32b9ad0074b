// Package vfs defines the file system functions that package storage needs. Tests can replace the
// file system with one that fails on request ([Faulty]), or with one that loses unsynced data in a
// simulated crash ([Crashing]).
//
// Nothing is cached or buffered.
//
// A command that writes where another user can uses [Guarded], and functions such as [OpenFile] in
// place of those of package os. Then that user cannot redirect root's writes with links.
package vfs

import (
	"io"
	"io/fs"
)

// FS is a file system. Names are paths as package path/filepath creates them. Errors wrap those of
// package io/fs (fs.ErrNotExist, fs.ErrExist) in every implementation.
type FS interface {
	// Create creates an empty file for reading and writing. It takes the place of an existing file
	// or link. The directory entry is durable only after SyncDir.
	Create(name string) (File, error)
	// Open opens a file for reading.
	Open(name string) (File, error)
	// OpenWrite opens a file that exists for reading and writing.
	OpenWrite(name string) (File, error)
	// Rename atomically replaces newname with oldname. This is durable only after SyncDir.
	// On Windows, newname must not be open.
	Rename(oldname, newname string) error
	// Remove deletes a file. This is durable only after SyncDir.
	Remove(name string) error
	// ReadDir returns the names in a directory, sorted.
	ReadDir(name string) ([]string, error)
	// MkdirAll creates a directory and its missing parents.
	MkdirAll(name string) error
	// Stat returns information about a file or directory.
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes the entries of a directory durable: created, renamed and removed files. It does
	// nothing on a file system that cannot sync directories.
	SyncDir(name string) error
	// Lock locks a file exclusively and creates it if necessary. The lock ends when the result is
	// closed or the process ends. If another process has the lock, Lock fails immediately with
	// ErrLocked. On a file system without locks the result is a *NoLock. [OS] locks files only on
	// Linux, macOS, BSD and Windows, and returns a *NoLock elsewhere.
	Lock(name string) (io.Closer, error)
}

// File is an open file. Read and Write share one position, and continue where the last of them
// ended. ReadAt and WriteAt do not change it. One writer and any number of callers of ReadAt may
// use a File at the same time.
type File interface {
	io.Reader
	io.ReaderAt
	io.Writer
	io.WriterAt
	io.Closer

	// Sync makes the contents durable, and the metadata that is needed to read them (fdatasync).
	Sync() error
	// Truncate sets the length of the file. Added bytes are zeros.
	Truncate(size int64) error
	// Preallocate extends the file to size bytes, if it is shorter, and allocates disk space for
	// them. Added bytes are zeros. If the file system supports it, overwriting them cannot fail for
	// lack of space.
	Preallocate(size int64) error
	// StartWriteback asks the system to write the given range to disk soon, so that a later Sync of
	// this or another file is faster. It guarantees nothing.
	StartWriteback(off, n int64)
	// AwaitWriteback waits for the writes that StartWriteback has started in the given range. It
	// guarantees nothing: only Sync makes data durable. If a write has failed, Sync fails.
	AwaitWriteback(off, n int64)
	// Size returns the length.
	Size() (int64, error)
	// Name returns the name that the file was opened with.
	Name() string
}
