//go:build sim

package simulation

import (
	"net"
	"testing"

	"ayder/test/testkit"
)

// The tests that -package brings into the simulation find their ports in this way, and the seeds do not.
func TestAFreePortIsFoundInTheSimulatedNetwork(t *testing.T) {
	addr := testkit.MustFreeAddr(t)
	l, err := net.Listen("tcp", addr)
	testkit.Must(t, err)
	defer l.Close()
	if testkit.TryListen(addr) == nil {
		t.Errorf("%s is taken, and was found free", addr)
	}
}
