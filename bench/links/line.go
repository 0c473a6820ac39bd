package main

import (
	"bytes"
	"net"
	"sync/atomic"
	"time"
)

// line is a TCP proxy. Its delay limits neither the bandwidth nor TCP's window.
type line struct {
	listener  net.Listener
	roundTrip atomic.Int64 // a time.Duration
	bytes     atomic.Int64 // in both directions
}

// open returns an address that leads to another.
func (l *line) open(to string) (addr string, err error) {
	if l.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return "", err
	}
	go func() {
		for {
			edge, err := l.listener.Accept()
			if err != nil {
				return
			}
			centre, err := net.Dial("tcp", to)
			if err != nil {
				edge.Close()
				continue
			}
			go l.carry(edge, centre)
			go l.carry(centre, edge)
		}
	}()
	return l.listener.Addr().String(), nil
}

func (l *line) carry(from, to net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	underWay := make(chan packet, 1024)
	defer close(underWay)
	go func() {
		defer to.Close()
		for p := range underWay {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // the other direction notices a broken connection
		}
	}()
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		l.bytes.Add(int64(n))
		underWay <- packet{bytes.Clone(buffer[:n]), time.Now().Add(time.Duration(l.roundTrip.Load() / 2))}
	}
}

func (l *line) close() {
	if l.listener != nil {
		l.listener.Close()
	}
}
