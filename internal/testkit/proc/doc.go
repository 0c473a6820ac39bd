// Package proc starts servers for tests, tools and benchmarks. A Process is any server, a Server is an ayder server, a
// Cluster gives several their addresses and settings, and a Client speaks HTTP/1.1 to them.
//
// It deliberately avoids net/http: a test of a server's HTTP must control which bytes go out in which segment, and must
// see responses exactly as they arrive.
//
// These variables change what is tested:
//
//	AYDER_TEST_LONG=1   tests do their long runs, as in CI
//	AYDER_TEST_LOOPS    event loops of servers whose test does not choose a number
//	AYDER_TEST_EXEC     the emulator that programs need ("qemu-aarch64-static")
//	AYDER_BIN           a program that is built already
//	AYDER_BUILD_FLAGS   flags of go build ("-race", "-tags giouring -ldflags=-checklinkname=0")
//	AYDER_SERVER_LOG=1  copies the servers' output to standard error
package proc
