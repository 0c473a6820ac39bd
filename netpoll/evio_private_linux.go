package netpoll

import (
	"crypto/rand"
	"os"

	"golang.org/x/sys/unix"
)

// privateDir returns the prefix of the private sockets' names. The sockets are abstract (unix(7)), so they need no
// writable file system and a killed server leaves nothing behind.
func privateDir() (string, error) { return "@ayder-" + rand.Text(), nil }

func removePrivateDir(string) {}

// sameUser reports whether the peer of fd runs as this user. It stands in for the permissions that abstract sockets
// lack.
func sameUser(fd int) bool {
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	return err == nil && int(peer.Uid) == os.Geteuid()
}
