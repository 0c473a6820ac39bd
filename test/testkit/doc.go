// Package testkit holds what tests, tools and benchmarks share however their servers run: a client, free ports, the way
// to wait for a condition, and the size of a test run. Package proc starts servers as processes, and package servertest
// inside a test's own process.
//
// The client deliberately avoids net/http: a test of a server's HTTP must control which bytes go out in which segment,
// and must see responses exactly as they arrive.
//
// These variables choose what is tested:
//
//	AYDER_TEST_ALL=1    also run the tests that are too slow for a plain go test
//	AYDER_TEST_LONG=1   run all tests in their long form, as .ci/run full does
//	AYDER_TEST_LOOPS    event loops of servers whose test does not choose a number
//	AYDER_TEST_SHARDS   how many of their loops own a shard, at most; 3 by default
//	AYDER_TEST_SEED     the seed of a test's random choices, as it has logged it
//	AYDER_SERVER_LOG=1  copy the servers' output to standard error
package testkit
