// Package clitest runs the commands of the client inside a test's process, against servers however they run.
package clitest
