// Package proc starts servers as processes, for tests, tools and benchmarks. A Process is any server, a Server is an
// ayder server, and a Cluster gives several their addresses and settings.
//
// These variables change what is tested:
//
//	AYDER_TEST_LOOPS    event loops of servers whose test does not choose a number
//	AYDER_TEST_EXEC     the emulator that programs need ("qemu-aarch64-static")
//	AYDER_BIN           a program that is built already
//	AYDER_BUILD_FLAGS   flags of go build ("-race", "-tags giouring -ldflags=-checklinkname=0")
//	AYDER_SERVER_LOG=1  copies the servers' output to standard error
package proc
