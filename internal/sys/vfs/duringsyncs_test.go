package vfs

import (
	"errors"
	"testing"
)

func TestWorkDuringASyncCanMissIt(t *testing.T) {
	disk := NewCrashing(nil)
	var f File
	f, err := DuringSyncs(disk, func(string) {
		if _, err := f.Write([]byte("x")); err != nil {
			t.Error(err)
		}
	}).Create("/f")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
	durable, written := string(disk.Durable("/f")), string(disk.Contents("/f"))
	if written != "xx" || durable != "x" {
		t.Errorf("got %q, of which %q is durable, want xx and x", written, durable)
	}
}
