// Package streams tests the server with the Durable Streams protocol's own suite and official clients. install.sh
// fetches them; without them the tests skip.
package streams
