//go:build !linux

package netpoll

import "os"

// privateDir makes a directory of mode 0700 for the private sockets.
func privateDir() (string, error) { return os.MkdirTemp("", "ayder-") }

func removePrivateDir(dir string) { _ = os.RemoveAll(dir) }

// sameUser is always true: nobody else gets into the directory.
func sameUser(int) bool { return true }
