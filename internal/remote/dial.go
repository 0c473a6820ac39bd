package remote

import (
	"context"
	"net"
)

// dialStop ends the connecting for a request that was cancelled. net/http goes on with it for the sake of later
// requests, so a caller that gives up on hosts that hang would have far more sockets than requests.
type dialStop struct {
	stopped context.Context
	stop    context.CancelFunc
}

type dialStopKey struct{}

func withDialStop(ctx context.Context) (context.Context, *dialStop) {
	d := new(dialStop)
	d.stopped, d.stop = context.WithCancel(context.Background())
	return context.WithValue(ctx, dialStopKey{}, d), d
}

// dial finds the dialStop in ctx, which has the values of the request's context but does not end with it.
func dial(ctx context.Context, dialer *net.Dialer, network, address string) (net.Conn, error) {
	stopped := context.Background()
	if d, ok := ctx.Value(dialStopKey{}).(*dialStop); ok {
		stopped = d.stopped
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(stopped, cancel)()
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(stopped, func() { conn.Close() }) // which ends a handshake
	return earlyResponseConn{conn}, nil
}
