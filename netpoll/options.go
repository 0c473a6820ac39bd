package netpoll

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
)

// Names of the backends, for Options.Backend.
const (
	BackendAuto  = "auto"
	BackendUring = "uring"
	BackendEvio  = "evio"
)

// Options configure a Server. Zero values mean the defaults of limits.go.
type Options struct {
	Addr      string // host:port to listen on; port 0 lets the system choose, see Server.Addr
	Backend   string // BackendAuto (also ""), BackendUring or BackendEvio
	Loops     int    // how many loops at most, default 1; evio has one
	Spared    int    // how many of the first loops get no new connections; the last loop always gets them
	ConnsMax  int    // connections at a time, all loops and TLS together
	OutputMax int    // bytes queued on a connection before it is not read any more
	InputMax  int    // unconsumed bytes that a connection may hold; it is not read while it holds as many

	// ConnsReserve is how many more connections Addr and TLSAddr take beyond ConnsMax, for the handler to answer
	// briefly; see Conn.OverLimit. With 0 they are closed at once.
	ConnsReserve int

	PoolBytes      int // of free buffers that a loop keeps for reuse, and all together for large input
	ReceiveBuffers int // of one io_uring loop; a power of two

	TLSAddr   string      // host:port of a second listener that speaks TLS; "" for none
	TLSConfig *tls.Config // for TLSAddr and AltTLSAddr
	NotTLS    string      // the answer, in clear text, to a peer that does not speak TLS at TLSAddr

	// AltAddr and AltTLSAddr are further listeners, for another protocol on the same loops; "" for none. The handler
	// tells their connections by Conn.Alt.
	AltAddr, AltTLSAddr string
	Alt2Addr            string // one more like AltAddr, whose connections have Conn.Alt2 as well

	Logger *slog.Logger // default slog.Default()

	// OnStall is called on a loop after each Stall of at least StallNs. It must not block, and may be nil.
	OnStall func(Stall)
	StallNs int64

	OwnFiles int // descriptors that the handler needs, left free when ConnsMax is fitted to the limit of open files
}

// complete fills in defaults and refuses what makes no sense.
func (o *Options) complete() error {
	o.Loops = cmp.Or(o.Loops, 1)
	o.ConnsMax = cmp.Or(o.ConnsMax, ConnsMaxDefault)
	o.OutputMax = cmp.Or(o.OutputMax, OutputMaxDefault)
	o.InputMax = cmp.Or(o.InputMax, InputMaxDefault)
	o.PoolBytes = cmp.Or(o.PoolBytes, PoolBytesDefault)
	o.ReceiveBuffers = cmp.Or(o.ReceiveBuffers, ReceiveBuffers)
	o.StallNs = cmp.Or(o.StallNs, StallNsDefault)
	o.Backend = cmp.Or(o.Backend, BackendAuto)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	switch {
	case o.Loops < 0 || o.Loops > LoopsMax:
		return fmt.Errorf("netpoll: %d loops: want 1 to %d", o.Loops, LoopsMax)
	case o.Spared < 0:
		return fmt.Errorf("netpoll: %d spared loops", o.Spared)
	case o.ConnsMax < 0 || o.ConnsMax > connSlotsMax:
		return fmt.Errorf("netpoll: %d connections: want 1 to %d", o.ConnsMax, connSlotsMax)
	case o.ConnsReserve < 0 || o.ConnsReserve > connSlotsMax-o.ConnsMax:
		return fmt.Errorf("netpoll: a reserve of %d connections: want 0 to %d", o.ConnsReserve, connSlotsMax-o.ConnsMax)
	case o.OutputMax < 0 || o.InputMax < 0:
		return fmt.Errorf("netpoll: negative limit of input (%d) or output (%d)", o.InputMax, o.OutputMax)
	case o.Backend != BackendAuto && o.Backend != BackendUring && o.Backend != BackendEvio:
		return fmt.Errorf("netpoll: unknown backend %q: want %s, %s or %s",
			o.Backend, BackendAuto, BackendUring, BackendEvio)
	case cmp.Or(o.TLSAddr, o.AltTLSAddr) != "" && o.TLSConfig == nil:
		return fmt.Errorf("netpoll: TLS address %s without a TLS configuration", cmp.Or(o.TLSAddr, o.AltTLSAddr))
	}
	return nil
}

// plainAddrs are the addresses without TLS: Addr, and then those of AltAddr and Alt2Addr that are set.
func (o *Options) plainAddrs() []string {
	addrs := []string{o.Addr}
	for _, addr := range []string{o.AltAddr, o.Alt2Addr} {
		if addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// originAt is the origin of a connection to plainAddrs()[index].
func (o *Options) originAt(index int) origin {
	return origin{alt: index > 0, alt2: index == 2 || (index == 1 && o.AltAddr == "")}
}
