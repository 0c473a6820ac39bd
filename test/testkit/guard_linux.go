package testkit

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// GuardedMemory returns at least so many bytes between two pages whose use is a fault, for tests of assembly.
func GuardedMemory(tb testing.TB, bytes int) []byte {
	tb.Helper()
	page := os.Getpagesize()
	end := page + (bytes+page-1)/page*page
	const readWrite = syscall.PROT_READ | syscall.PROT_WRITE
	mem, err := syscall.Mmap(-1, 0, end+page, readWrite, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = syscall.Munmap(mem) })
	err = errors.Join(syscall.Mprotect(mem[:page], syscall.PROT_NONE), syscall.Mprotect(mem[end:], syscall.PROT_NONE))
	if err != nil {
		tb.Fatal(err)
	}
	return mem[page:end:end]
}
