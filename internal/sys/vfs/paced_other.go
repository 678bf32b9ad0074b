//go:build !linux

package vfs

func dropCache(File) {}
