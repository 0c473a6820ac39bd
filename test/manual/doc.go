// Package manual tests what the project tells its users: it runs the commands of README and the guide word for word,
// compares the OpenAPI document with a server's responses, and gives the files in deploy to the programs they are for.
//
// A plain go test makes the static checks and follows the quick start. AYDER_TEST_ALL=1 runs every documented command.
// This writes missing or stale output into the guide:
//
//	go test ./test/manual -run TestGuide -rewrite
package manual
