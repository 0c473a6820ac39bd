package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// Ports are outside the range of outgoing connections, none is handed out twice, and other processes find their blocks
// locked.
func TestFreePorts(t *testing.T) {
	seen := map[int]bool{}
	for i := range portBlock {
		n := 1 + i%4
		first, err := FreePorts(n)
		if err != nil {
			t.Fatal(err)
		}
		for port := first; port < first+n; port++ {
			if port < portMin || port >= portMax || seen[port] {
				t.Fatalf("port %d: it has been handed out: %v", port, seen[port])
			}
			seen[port] = true
		}
	}
	for port := range seen {
		// A lock belongs to an open file, so opening it again shows what another process would find.
		f, err := os.Open(filepath.Join(portsDir, strconv.Itoa(port-(port-portMin)%portBlock)))
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); err != syscall.EWOULDBLOCK {
			t.Fatalf("the block of port %d is not locked: %v", port, err)
		}
		f.Close()
	}
}

func TestATriedPortIsFreeWhileProcessesStart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shuts a listener down")
	}
	addr := MustFreeAddr(t)
	var starters sync.WaitGroup
	defer starters.Wait()
	for range 4 {
		starters.Go(func() {
			for range 25 {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 2000 {
		Must(t, TryListen(addr))
	}
}
