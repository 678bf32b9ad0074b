package replicastore

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/replica"
)

// failReads makes the reads of the files whose names match a pattern fail.
func (s *server) failReads(pattern string, cause error) {
	s.fs = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
		if match, _ := filepath.Match(pattern, filepath.Base(name)); match && op == vfs.OpRead {
			return &vfs.Fault{Err: cause}
		}
		return nil
	})
}

// A member starts whichever file it cannot read, and votes unless its history needs the file.
func TestUnreadableFile(t *testing.T) {
	for pattern, lost := range map[string]bool{
		"log.*":           true,
		"snapshot.*":      true,
		currentName:       false,
		idName:            false,
		syncedName:        false,
		"voters":          false,
		"historyEnd":      false,
		"copy.historyEnd": false,
	} {
		t.Run(pattern, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, true)
			require.NoError(s, s.recover())
			s.do("a", "snapshot", "b")
			require.NoError(s, s.h.Store.SetVoters("1 2 3"))
			s.stop()
			s.failReads(pattern, syscall.EIO)
			require.NoError(s, s.recover())
			defer s.stop()
			if s.r.Disk.Lost != lost {
				t.Errorf("lost: %t, want %t: %s", s.r.Disk.Lost, lost, verdict(s.r, nil))
			}
		})
	}
}

func TestUnreadableMarkOfIncompleteHistory(t *testing.T) {
	s := newServer(t, true)
	require.NoError(s, s.recover())
	s.do("a")
	require.NoError(s, s.h.Store.SetIncomplete("a reason"))
	s.stop()
	s.failReads("incomplete", syscall.EIO)
	require.NoError(s, s.recover())
	defer s.stop()
	assert.True(t, s.r.Disk.Lost, "the member votes")
}

func TestLackOfMemoryIsNoDamage(t *testing.T) {
	s := newServer(t, true)
	s.run("a")
	s.failReads("log.*", syscall.ENOMEM)
	if err := s.recover(); !errors.Is(err, syscall.ENOMEM) {
		t.Fatalf("got %v, want the read error", err)
	}
	s.fs = vfs.OS
	s.requireKeys("a")
}

// unreadableEngine cannot read a file of the key space.
type unreadableEngine struct{ Engine }

func (unreadableEngine) Open(dir string) (Storage, error) {
	return nil, &fs.PathError{Op: "read", Path: filepath.Join(dir, "000001.sst"), Err: syscall.EIO}
}

func TestUnreadableTable(t *testing.T) {
	s := newServer(t, true)
	s.run("a")
	h, err := s.open(vfs.OS)
	require.NoError(s, err)
	defer h.Store.Close()
	h.Keys.Engine = unreadableEngine{h.Keys.Engine}
	if r, err := h.Recover(replica.Clock{}); err != nil || r.BadKeys == nil {
		t.Errorf("got %v, want a member that waits for the leader's keys", err)
	}
}

func TestBrokenLinkIsNoDamage(t *testing.T) {
	data, z := leadersSnapshot(t)
	s := newServer(t, true)
	require.NoError(s, s.recover())
	defer s.stop()
	keys := bytes.Index(data, []byte(signature)) + len(signature)
	receive := func(data []byte) error {
		r := bufio.NewReaderSize(bytes.NewReader(data), 64<<10)
		_, err := s.h.Receive(r, replica.New(s.h.Replica).Loader(), z, true, nil)
		return err
	}
	for end := keys; end < len(data); end += 13 {
		err := receive(data[:end])
		hasEnded := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)
		if !hasEnded || errors.Is(err, mvcc.ErrDamaged) {
			t.Errorf("after %d of %d bytes: %v, want an end that is not damage",
				end, len(data), err)
		}
	}
	data[keys] ^= 1
	assert.ErrorIs(t, receive(data), mvcc.ErrDamaged, "with a wrong byte")
}
