package transport

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestRelay(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a := nodes[0]
		b := nodes[1]
		never := make(chan struct{})
		defer close(never)
		serving := func(o *Options) {
			o.Relayed = func(peer Hello, request []byte) ([]byte, error) {
				switch string(request) {
				case "refuse":
					return nil, errors.New("not for " + peer.NodeID)
				case "hang":
					<-never
				}
				return bytes.Repeat(request, 2), nil
			}
		}
		relay := func(request []byte) ([]byte, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return a.Relay(ctx, "b", "b:1", request)
		}
		for _, size := range []int{0, 1, relayBodyMax} {
			if size <= 1 {
				b.restart(serving) // which ends the idle connection, unnoticed
				time.Sleep(2 * travel)
			}
			request := bytes.Repeat([]byte{'x'}, size)
			if got, err := relay(request); err != nil || !bytes.Equal(got, bytes.Repeat(request, 2)) {
				t.Errorf("%d bytes: got %d, %v", size, len(got), err)
			}
		}
		if idle := len(a.idle["b:1"]); idle != 1 {
			t.Errorf("%d connections are kept, want one for all requests", idle)
		}
		for request, want := range map[string]string{
			"refuse": "not for a", "hang": "deadline", strings.Repeat("x", relayBodyMax+1): "the limit is",
		} {
			if _, err := relay([]byte(request)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%.10s: %v", request, err)
			}
		}
	})
}
