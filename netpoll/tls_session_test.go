package netpoll

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// TLS on a loop without sockets, so that a test decides which bytes arrive together.

// tlsPeer is the client of a connection on a fakeSystem.
type tlsPeer struct {
	net.Conn // until the handshake is done
	t        testing.TB
	client   *tls.Conn
	c        *Conn
	up, down bytes.Buffer // records to the server and from it
	keyLog   bytes.Buffer
}

func newTLSPeer(t testing.TB, l *Loop, config *tls.Config, version uint16) *tlsPeer {
	near, far := net.Pipe()
	p, s := &tlsPeer{t: t, Conn: far}, newSession(near, config)
	p.client = tls.Client(p, &tls.Config{
		InsecureSkipVerify: true, MaxVersion: version, KeyLogWriter: &p.keyLog, DynamicRecordSizingDisabled: true,
	})
	done := make(chan error)
	go func() { done <- s.tls.Handshake() }()
	testkit.Must(t, errors.Join(p.client.Handshake(), <-done))
	p.Conn, p.c = closedPipe(), l.open(-1, origin{tls: s})
	l.updateReceiving(p.c)
	return p
}

func closedPipe() net.Conn {
	c, _ := net.Pipe()
	_ = c.Close()
	return c
}

func (p *tlsPeer) Read(b []byte) (int, error) {
	switch {
	case p.c == nil:
		return p.Conn.Read(b)
	case p.down.Len() == 0:
		return 0, os.ErrDeadlineExceeded
	}
	return p.down.Read(b)
}

func (p *tlsPeer) Write(b []byte) (int, error) {
	if p.c == nil {
		return p.Conn.Write(b)
	}
	return p.up.Write(b)
}

// records returns b as the client would send it.
func (p *tlsPeer) records(b []byte) []byte {
	_, err := p.client.Write(b)
	testkit.Must(p.t, err)
	return bytes.Clone(p.up.Next(p.up.Len()))
}

// take has the kernel take at most n bytes of the send that is under way.
func (p *tlsPeer) take(n int) {
	if c := p.c; c.sending.sealed {
		n, _ = p.down.Write(c.nextSend()[:min(n, len(c.nextSend()))])
		c.loop.sent(c, n, nil)
	}
}

// read takes all output and decrypts it. The error is nil while the stream goes on.
func (p *tlsPeer) read() ([]byte, error) {
	for p.c.loop.endTurn(); p.c.Queued() > 0; p.c.loop.endTurn() {
		p.take(sendBytesMax)
	}
	got, err := io.ReadAll(p.client)
	if err == os.ErrDeadlineExceeded {
		return got, nil
	}
	return got, cmp.Or(err, io.EOF)
}

// forger writes a TLS 1.3 client's records itself, because crypto/tls cannot be made to update its keys.
type forger struct {
	secret []byte
	seq    uint64
}

const (
	typeAlert     = 21
	typeHandshake = 22
	typeData      = 23
)

var askForKeyUpdate = []byte{24, 0, 0, 1, 1}

func (p *tlsPeer) forger() *forger {
	if p.client.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		p.t.Skip("this machine prefers another cipher")
	}
	_, line, _ := strings.Cut(p.keyLog.String(), "CLIENT_TRAFFIC_SECRET_0")
	secret, err := hex.DecodeString(strings.Fields(line)[1])
	testkit.Must(p.t, err)
	return &forger{secret: secret}
}

func (f *forger) expand(label string, n int) []byte {
	info := string([]byte{0, byte(n), byte(len(label) + 6)}) + "tls13 " + label + "\x00"
	b, _ := hkdf.Expand(sha256.New, f.secret, info, n)
	return b
}

func (f *forger) record(kind byte, body []byte) []byte {
	block, _ := aes.NewCipher(f.expand("key", 16))
	gcm, _ := cipher.NewGCM(block)
	nonce := f.expand("iv", 12)
	binary.BigEndian.PutUint64(nonce[4:], binary.BigEndian.Uint64(nonce[4:])^f.seq)
	f.seq++
	head := binary.BigEndian.AppendUint16([]byte{typeData, 3, 3}, uint16(len(body)+1+gcm.Overhead()))
	return gcm.Seal(bytes.Clone(head), nonce, append(bytes.Clone(body), kind), head)
}

// keyUpdate asks for an answer, in two records if cut is not 0.
func (f *forger) keyUpdate(cut int) (b []byte) {
	if cut > 0 {
		b = f.record(typeHandshake, askForKeyUpdate[:cut])
	}
	b = append(b, f.record(typeHandshake, askForKeyUpdate[cut:])...)
	f.secret, f.seq = f.expand("traffic upd", 32), 0
	return b
}

func echoing() *funcs {
	return &funcs{data: func(c *Conn, b []byte) int { c.Write(b); return len(b) }}
}

// bothWays runs a test as with this release of Go, and as with one whose crypto/tls is not known.
func bothWays(t *testing.T, test func(t *testing.T)) {
	t.Run("this Go", test)
	defer func(was bool) { knownTLS = was }(knownTLS)
	knownTLS = false
	t.Run("another Go", test)
}

// FuzzTLSStream: however records are cut, and whenever keys change, the handler pauses or the kernel takes output, an
// echo returns every byte, and then answers close_notify.
func FuzzTLSStream(f *testing.F) {
	for seed := range uint64(testkit.BriefOrLong(12, 200)) {
		f.Add(seed)
	}
	config := serverTLS(f)
	f.Fuzz(func(t *testing.T, seed uint64) {
		bothWays(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			size := func() int { return 1 + r.IntN(1<<r.IntN(17)) }
			l, _ := newTestLoop(t, echoing(), Options{OutputMax: size(), PoolBytes: 1 << r.IntN(24)})
			p := newTLSPeer(t, l, config, []uint16{tls.VersionTLS12, tls.VersionTLS13}[seed%2])
			want := pattern(size() * 8)
			stream := p.stream(r, want, seed%4 == 3)
			for len(stream) > 0 {
				n := min(size(), len(stream))
				l.received(p.c, stream[:n:n])
				clear(stream[:n]) // the kernel uses the buffer again
				stream = stream[n:]
				[]func(){p.c.Pause, p.c.Resume, l.endTurn, func() { p.take(size()) }}[r.IntN(4)]()
			}
			p.c.Resume()
			got, err := p.read()
			if err == nil { // the last output had kept it full
				stream, err = p.read()
				got = append(got, stream...)
			}
			if !bytes.Equal(got, want) || err != io.EOF || !p.c.ended || p.c.err != nil {
				t.Errorf("%d of %d bytes, then %v; closed with %v", len(got), len(want), err, p.c.err)
			}
			if l.sealedBytes != 0 {
				t.Errorf("%d bytes of records are still counted", l.sealedBytes)
			}
		})
	})
}

// stream is b in records of any size, then close_notify, then bytes that must be ignored.
func (p *tlsPeer) stream(r *rand.Rand, b []byte, updates bool) (stream []byte) {
	var f *forger
	if updates {
		f = p.forger()
	}
	for left := 12; len(b) > 0; { // crypto/tls takes only 16 answers in a row
		n := min(1+r.IntN(1<<r.IntN(15)), len(b))
		if f == nil {
			stream = append(stream, p.records(b[:n])...)
		} else {
			stream = append(stream, f.record(typeData, b[:n])...)
		}
		if f != nil && left > 0 && r.IntN(3) == 0 {
			stream = slices.Concat(stream, f.keyUpdate(r.IntN(len(askForKeyUpdate))), f.record(typeData, nil))
			left--
		}
		b = b[n:]
	}
	if f != nil {
		p.up.Write(f.record(typeAlert, []byte{1, 0}))
	} else {
		testkit.Must(p.t, p.client.CloseWrite())
	}
	return slices.Concat(stream, p.up.Bytes(), []byte("not a record"))
}

func TestKeyUpdateIsAnsweredWithoutOutput(t *testing.T) {
	l, _ := newTestLoop(t, echoing(), Options{})
	p := newTLSPeer(t, l, serverTLS(t), tls.VersionTLS13)
	l.received(p.c, p.forger().keyUpdate(0))
	l.endTurn()
	if len(p.c.nextSend()) == 0 {
		t.Error("nothing is sent")
	}
}

func TestKeyUpdatesOfAPeerThatDoesNotRead(t *testing.T) {
	l, _ := newTestLoop(t, &funcs{}, Options{})
	p := newTLSPeer(t, l, serverTLS(t), tls.VersionTLS13)
	f := p.forger()
	for range 1000 { // crypto/tls itself bounds only those without data in between
		l.received(p.c, append(f.keyUpdate(0), f.record(typeData, []byte("x"))...))
		l.endTurn()
	}
	if !errors.Is(p.c.err, errKeyUpdates) {
		t.Errorf("%d bytes are queued: %v", p.c.Queued(), p.c.err)
	}
}

func TestBadRecordsEndTheConnection(t *testing.T) {
	config := serverTLS(t)
	bothWays(t, func(t *testing.T) {
		for want, bad := range map[string]func(*forger) []byte{
			"bad record MAC": func(f *forger) []byte { f.seq++; return f.record(typeData, []byte("x")) },
			"oversized":      func(*forger) []byte { return []byte{typeData, 3, 3, 0xff, 0xff} },
			"version":        func(*forger) []byte { return []byte{typeData, 3, 1, 0, 1, 0} },
			"internal error": func(f *forger) []byte { return f.record(typeAlert, []byte{2, 80}) },
			"unexpected":     func(f *forger) []byte { return f.record(typeHandshake, []byte{0, 0, 0, 0}) },
		} {
			var got []byte
			h := &funcs{data: func(_ *Conn, b []byte) int { got = append(got, b...); return len(b) }}
			l, _ := newTestLoop(t, h, Options{})
			p := newTLSPeer(t, l, config, tls.VersionTLS13)
			f := p.forger()
			l.received(p.c, slices.Concat(f.record(typeData, []byte("before")), bad(f), f.record(typeData, got)))
			l.received(p.c, f.record(typeData, []byte("after")))
			if string(got) != "before" || p.c.err == nil || !strings.Contains(p.c.err.Error(), want) {
				t.Errorf("%s: %q was shown, closed with %v", want, got, p.c.err)
			}
		}
	})
}

// Peers that do not read cost one record each, beyond a share of the pool, and no turn encrypts much.
func TestSharedOutputIsEncryptedAsItIsSent(t *testing.T) {
	const peers, poolBytes = 40, 8 << 20
	l, _ := newTestLoop(t, &funcs{}, Options{PoolBytes: poolBytes})
	config := serverTLS(t)
	shared := pattern(1 << 20)
	released := 0
	var p *tlsPeer
	for range peers {
		p = newTLSPeer(t, l, config, tls.VersionTLS13)
		p.c.Lend(shared)
		p.c.AfterSent(func() { released++ })
	}
	l.endTurn()
	if l.sealedBytes > turnBytesMax/2 {
		t.Errorf("%d bytes were encrypted in one turn", l.sealedBytes)
	}
	for len(l.bulk) > 0 {
		l.endTurn()
	}
	if l.sealedBytes > poolBytes/2+sealBytesMax+peers*sealBytesMin || p.c.Queued() < len(shared) || released > 0 {
		t.Errorf("%d bytes of records, %d queued, %d released", l.sealedBytes, p.c.Queued(), released)
	}
	if got, err := p.read(); err != nil || !bytes.Equal(got, pattern(1<<20)) || released != 1 {
		t.Errorf("%d bytes, %d released: %v", len(got), released, err)
	}
	l.killAll(nil)
	l.reap()
	for _, c := range l.slots.conns {
		l.freeSlot(c)
	}
	if l.sealedBytes != 0 || released != peers || !bytes.Equal(shared, pattern(1<<20)) {
		t.Errorf("at the end: %d bytes of records, %d released", l.sealedBytes, released)
	}
}

func TestCloseNotifyWaitsForAWritableSocketAndIsLast(t *testing.T) {
	l, f := newTestLoop(t, &funcs{}, Options{})
	p := newTLSPeer(t, l, serverTLS(t), tls.VersionTLS13)
	p.c.CloseWhenSent()
	l.endTurn()
	p.c.Write([]byte("too late"))
	l.received(p.c, p.forger().keyUpdate(0))
	l.endTurn()
	if f.hungUp[p.c] {
		t.Error("hung up before close_notify was sent")
	}
	if got, err := p.read(); len(got) > 0 || err != io.EOF || p.down.Len() > 0 || !f.hungUp[p.c] || p.c.ended {
		t.Errorf("%q and %v, then %d bytes; closed with %v", got, err, p.down.Len(), p.c.err)
	}
}

func needsKnownTLS(t *testing.T) {
	if !knownTLS {
		t.Skip("crypto/tls of this release of Go has yet to be read, see knownTLS")
	}
}

func TestTLSRequestAllocatesNothing(t *testing.T) {
	needsKnownTLS(t)
	if testkit.Race {
		t.Skip("the race detector allocates")
	}
	if !testkit.OwnProcess(t) {
		return
	}
	l, f := newTestLoop(t, echoing(), Options{})
	p := newTLSPeer(t, l, serverTLS(t), tls.VersionTLS13)
	var requests [][]byte
	for i := range 201 {
		requests = append(requests, p.records(pattern(100+i%2*20_000)))
	}
	if n := testing.AllocsPerRun(len(requests)-1, func() {
		for piece := range slices.Chunk(requests[0], ReceiveBufferBytes) {
			l.received(p.c, piece)
		}
		l.endTurn()
		l.sent(p.c, len(p.c.nextSend()), nil)
		requests, f.sends = requests[1:], f.sends[:0]
	}); n > 0 || p.c.ended {
		t.Errorf("%v allocations; closed with %v", n, p.c.err)
	}
}

func TestIdleTLSConnectionKeepsNoRecord(t *testing.T) {
	needsKnownTLS(t)
	if !testkit.OwnProcess(t) {
		return
	}
	if n := idleTLSBytes(t); n <= 0 || n > 12<<10 {
		t.Errorf("%d bytes for each connection", n)
	}
}

// idleTLSBytes is the heap of a connection that has received large records.
func idleTLSBytes(t *testing.T) int {
	const conns = 50
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // for sync.Pool
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	l, _ := newTestLoop(t, &funcs{}, Options{PoolBytes: 1})
	config := serverTLS(t)
	for range conns {
		p := newTLSPeer(t, l, config, tls.VersionTLS13)
		for piece := range slices.Chunk(p.records(pattern(32<<10)), ReceiveBufferBytes) {
			l.received(p.c, piece)
		}
	}
	with := heap()
	clear(l.slots.conns)
	l.sys = nil
	defer runtime.KeepAlive(l)
	return (with - heap()) / conns
}
