// Package aoftest provides fake disks for the tests of aof and of the packages above it.
//
// MemFS is an in-memory file system. When it "crashes" it loses unsynced data, tears writes at sector boundaries and
// keeps any subset of the writes in flight; it also fails on demand, and takes as long as its Speed says, in real or
// in virtual time. Submitter holds durable writes until the test completes them, in any order. The same seed and order
// of calls give the same behaviour.
package aoftest
