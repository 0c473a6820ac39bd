package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/broker"
	"ayder/internal/congestion"
	"ayder/internal/record"
	"ayder/netpoll"
)

// instantLog commits a batch at the end of the next turn, and keeps nothing.
type instantLog struct {
	broker.Log // for what a single loop never calls

	index uint64
	batch *record.Batch
}

func (*instantLog) Admit() error { return nil }

func (l *instantLog) Append(b *record.Batch) {
	l.index++
	b.Seal(record.Header{Index: l.index, Term: 1}, 1)
	l.batch = b
}

func (l *instantLog) Deliver() {
	if b := l.batch; b != nil {
		l.batch = nil
		b.Done(b, nil)
	}
}

// goneConn is a closed connection of a server with a topic t. Its requests are run, and their answers dropped.
func goneConn(b *testing.B) (gone *conn) {
	f := newFixture(b, "auto", func(o *settings) {
		o.Window = congestion.New(1, 1)
		o.OpenLog = func(*netpoll.Loop, func()) (broker.Log, error) { return new(instantLog), nil }
	})
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics", `{"name":"t","partitions":1}`))
	waitFor(b, "the topic", func() bool { f.wakeLoops(); return f.broker.Engine().Topic([]byte("t")) != nil })
	answer(b, r, "POST")
	f.onLoops(func(l *loop) {
		for gone = range l.conns {
			gone.net.Abort()
		}
	})
	f.endReuse()
	waitFor(b, "the end of the connection", func() bool { return f.net.Conns() == 0 })
	return gone
}

// BenchmarkProduce is what a produce costs between the receive buffer and the log: head, route, token,
// query, encoding, parking, the answer's body, and its share of applying a batch of 64.
func BenchmarkProduce(b *testing.B) {
	value := strings.Repeat("v", 64)
	for name, text := range map[string]string{
		"plain": post("/broker/topics/t/produce?partition=0", value),
		"curl": "POST /broker/topics/t/produce?partition=0&key=user-7 HTTP/1.1\r\nHost: 127.0.0.1:1109\r\n" +
			"User-Agent: curl/8.5.0\r\nAccept: */*\r\n" +
			"Authorization: Bearer dev\r\nContent-Length: 64\r\nContent-Type: " +
			"application/x-www-form-urlencoded\r\n\r\n" + value,
		"ndjson of 10": post("/broker/topics/t/produce-ndjson?partition=0",
			strings.Repeat(`{"user":"u-7","n":12}`+"\n", 10)),
	} {
		b.Run(name, func(b *testing.B) {
			c, request := goneConn(b), []byte(text)
			l := c.loop
			b.ReportAllocs()
			l.on(func() {
				for i := 1; b.Loop(); i++ {
					// All of this is one turn of the loop. A write that arrived long ago on a closed connection would
					// be refused as abandoned.
					if i%64 == 1 {
						c.arrivedAt = now()
					}
					n, err := l.parser.Head(request, &l.server.options.HTTP)
					if err != nil {
						panic(fmt.Sprint("bug: the request does not parse: ", err))
					}
					l.serve(c.exchange(&l.parser.Request, request[:n], request[n:]))
					if i%64 == 0 {
						l.endTurn()
					}
				}
				l.endTurn()
			})
			if l.counters.MessagesAppended.Load() < uint64(b.N) {
				b.Error("requests were refused")
			}
		})
	}
}
