// Package e2e tests what needs the program or the kernel: flags and exit codes, signals, kill -9, real disks, limits
// and memory, and the commands that work on directories. A plain go test runs a few smoke tests, and the others are
// marked testkit.Slow. None of them measures speed; figures that matter, of memory above all, are logged.
package e2e
