// Package proc starts servers as processes, for tests, tools and benchmarks. A Process is any server, and a Server is
// an ayder server.
//
// These variables change what is tested:
//
//	AYDER_TEST_EXEC     the emulator that programs need ("qemu-aarch64-static")
//	AYDER_BIN           a program that is built already
//	AYDER_BUILD_FLAGS   flags of go build ("-race", "-tags giouring -ldflags=-checklinkname=0")
package proc
