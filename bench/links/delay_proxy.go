package main

import (
	"bytes"
	"net"
	"sync/atomic"
	"time"
)

// delayProxy is a TCP proxy. Its delay limits neither the bandwidth nor TCP's window.
type delayProxy struct {
	listener  net.Listener
	roundTrip atomic.Int64 // a time.Duration
	bytes     atomic.Int64 // in both directions
}

// open returns an address that leads to another.
func (p *delayProxy) open(to string) (addr string, err error) {
	if p.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return "", err
	}
	go func() {
		for {
			edge, err := p.listener.Accept()
			if err != nil {
				return
			}
			centre, err := net.Dial("tcp", to)
			if err != nil {
				edge.Close()
				continue
			}
			go p.carry(edge, centre)
			go p.carry(centre, edge)
		}
	}()
	return p.listener.Addr().String(), nil
}

func (p *delayProxy) carry(from, to net.Conn) {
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
		p.bytes.Add(int64(n))
		underWay <- packet{bytes.Clone(buffer[:n]), time.Now().Add(time.Duration(p.roundTrip.Load() / 2))}
	}
}

func (p *delayProxy) close() {
	if p.listener != nil {
		p.listener.Close()
	}
}
