//go:build !linux

package proc

import "os/exec"

// startChild is cmd.Start: without a death signal a test run that is cut off may leave a server behind.
func startChild(cmd *exec.Cmd) error { return cmd.Start() }
