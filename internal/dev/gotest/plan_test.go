package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestLongTests(t *testing.T) {
	dir := t.TempDir()
	src := `package p

import "testing"

func TestA(t *testing.T) { if testing.Short() { t.Skip("not in short mode") } }
func TestB(t *testing.T) { t.Run("part", func(t *testing.T) { n := 10; if testing.Short() { n = 1 }; _ = n }) }
func TestC(t *testing.T) {}
func TestD(t *testing.T) { for range peertest.Rounds(3) { t.Log() } }
func TestE(t *testing.T) { for range peertest.Cases([]int{1, 2}, 1) { t.Log() } }
func TestF(t *testing.T) { peertest.RequireLong(t) }
func helper() bool { return testing.Short() }
`
	if err := os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(src), 0o644); err != nil {
		t.Fatal(err)
	}
	for l, want := range map[*level][]string{
		&restLevel: {"TestA", "TestB", "TestE"},
		&longLevel: {"TestA", "TestB", "TestD", "TestE", "TestF"},
	} {
		if got, err := longTests(dir, *l); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v %v, want %v", l.name, got, err, want)
		}
	}
}

// TestShortSteps checks that each package runs once, and that the special packages exist.
func TestShortSteps(t *testing.T) {
	t.Chdir("../../..")
	steps, err := shortSteps(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all, err := packages(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for _, s := range steps {
		for _, p := range s.packages {
			seen[p]++
		}
	}
	for _, p := range all {
		if seen[p] != 1 {
			t.Errorf("%s runs %d times", p, seen[p])
		}
	}
	for _, s := range special {
		if _, err := os.Stat(filepath.Join(s.module, s.name)); err != nil {
			t.Error(err)
		}
	}
}
