package netpoll

import (
	"fmt"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"ayder/internal/testkit"
)

func TestEvioNeedsNoTemporaryDirectory(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	_, connect := startTLS(t, Options{Backend: BackendEvio}, &script{})
	c := connect()
	sendText(t, c, "hello\n")
	wantText(t, c, "hello\n")
}

func TestManySlowReaders(t *testing.T) {
	const readers, size = 40, 1 << 20
	limitDescriptors(t, 2*descriptorsReserved)
	answer := string(pattern(size))
	backends(t, func(t *testing.T, backend string) {
		s := start(t, Options{Backend: backend}, &script{onData: func(c *Conn, _ []byte) {
			_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUF, size/8)
		}})
		var clients []*client
		for range readers {
			c := dial(t, s)
			c.send(fmt.Sprintf("make %d\n", size))
			c.want(answer[:1])
			clients = append(clients, c)
		}
		for i, c := range clients {
			if i%4 != 0 { // the others leave in the middle
				c.want(answer[1:])
			}
			_ = c.Close()
		}
		testkit.Eventually(t, "the end of all connections", func() bool { return s.Conns() == 0 })
	})
}
