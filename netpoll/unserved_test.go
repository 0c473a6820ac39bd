package netpoll

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"
)

// A start that has to be repeated binds the same addresses again at once.
func TestAShutdownWithoutServeFreesTheTLSAddress(t *testing.T) {
	s, err := Listen(Options{Addr: "127.0.0.1:0", TLSAddr: "127.0.0.1:0", TLSConfig: &tls.Config{}, Loops: 1}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.tlsListeners[0].listener.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the listener was still open: %v", err)
	}
}
