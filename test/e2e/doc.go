// Package e2e tests the program as a process: its commands, signals and exit codes, kill -9, real disks, limits
// and memory. What a node inside the test's process can show belongs in test/integration.
package e2e
