// Package netpoll moves bytes between sockets and a Handler. It knows nothing about HTTP.
//
// A Server has one or more Loops. A loop is a thread that owns its connections and runs every Handler callback for
// them. Other goroutines reach a loop only through Post or TryPost. A turn is the same on both backends:
//
//	completions ──▶ Handler.Data … ──▶ posted functions ──▶ resumed connections ──▶ deadlines
//	     ▲                                                                             │
//	     │                                                                             ▼
//	   wait ◀── one send per connection that has output ◀── Handler.BeforeWait ◀── Handler.Close of the dead
//
// Everything that arrives in a turn can therefore be committed as one group in BeforeWait. Everything written during a
// turn goes out in one send per connection, submitted by the same system call that waits, or sooner by Loop.Flush.
//
// There are two backends; Listen picks one and reports why. uring (Linux ≥ 6.1) uses multishot accept and receive. The
// kernel picks receive buffers from a ring shared by all connections, so an idle connection holds none. Sends are
// queued and submitted by the wait. evio (github.com/tidwall/evio) serves other systems, and kernels that refuse
// io_uring. Loop, Conn and the files without a suffix are common to both, and reach the backend through the system
// interface.
//
// A TLS handshake runs on a goroutine (tls.go). After it the loop decrypts what it receives and encrypts what it is
// about to send (tls_session.go), so a Handler sees plaintext only.
//
// Life of a connection:
//
//	Open ─▶ Data* ─┬─ CloseWhenSent: output sent ─▶ SHUT_WR ─▶ input drained for a while ─┐
//	               ├─ the peer's end of stream: answers still owed are sent ──────────────┼─▶ Close
//	               └─ Abort, a reset, an error ───────────────────────────────────────────┘
//
// A Conn is never reused, so a late reply to a closed connection is a no-op and cannot reach another client. Kernel
// requests carry a slot and a generation (slots.go), which gives late completions the same protection.
//
// Rejected: a goroutine per connection (5-7 times the CPU); SO_REUSEPORT (a second server on the same port would go
// unnoticed); reference counts on shared buffers (copying the bytes that Data leaves is cheap and rare).
package netpoll
