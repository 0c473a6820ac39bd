package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// runBelowReaper runs this command line again as a child, and returns its exit status. A container's first process
// inherits every orphan, and must wait for those. A worker cannot do that itself: waiting for any child would take the
// exit status of its jobs away.
func runBelowReaper() int {
	program, err := os.Executable()
	if err != nil { // there is no /proc
		program = os.Args[0]
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT)
	child := exec.Command(program, os.Args[1:]...)
	child.Stdin = os.Stdin
	child.Stdout = os.Stdout
	child.Stderr = os.Stderr
	if err := child.Start(); err != nil {
		return report(fmt.Errorf("start the worker: %w", err))
	}
	go func() {
		for s := range signals {
			_ = child.Process.Signal(s) // it may just have ended
		}
	}()
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, 0, nil); {
		case err != nil && err != syscall.EINTR:
			return report(fmt.Errorf("wait for the worker: %w", err))
		case pid != child.Process.Pid:
		case status.Signaled():
			return 128 + int(status.Signal())
		default:
			return status.ExitStatus()
		}
	}
}
