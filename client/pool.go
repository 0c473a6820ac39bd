package client

import (
	"slices"
	"sync"
	"time"
)

// connPool has a server's idle direct connections. It is a stack, so that those which only a burst has needed expire.
type connPool struct {
	mu       sync.Mutex
	stack    []*directConn
	trimming bool // a timer will call trim
}

func (p *connPool) put(conn *directConn) {
	conn.usedAt = time.Now()
	p.mu.Lock()
	fits := len(p.stack) < idleConnsMax
	if fits {
		p.stack = append(p.stack, conn)
		p.scheduleTrim()
	}
	p.mu.Unlock()
	if !fits {
		conn.Close()
	}
}

// take returns nil if no connection is usable.
func (p *connPool) take() *directConn {
	for conn := p.pop(); conn != nil; conn = p.pop() {
		if idle := time.Since(conn.usedAt); idle < justUsed || (idle < idleConnTime && stillOpen(conn.Conn)) {
			return conn
		}
		conn.Close()
	}
	return nil
}

func (p *connPool) close() {
	for conn := p.pop(); conn != nil; conn = p.pop() {
		conn.Close()
	}
}

func (p *connPool) pop() *directConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	top := len(p.stack) - 1
	if top < 0 {
		return nil
	}
	conn := p.stack[top]
	p.stack = slices.Delete(p.stack, top, top+1)
	return conn
}

// scheduleTrim needs the lock.
func (p *connPool) scheduleTrim() {
	if len(p.stack) > 1 && !p.trimming {
		p.trimming = true
		time.AfterFunc(spareConnTime-time.Since(p.stack[0].usedAt), p.trim)
	}
}

// trim closes the spare connections that have expired.
func (p *connPool) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.stack) > 1 && time.Since(p.stack[0].usedAt) >= spareConnTime {
		go p.stack[0].Close() // With TLS, a close writes.
		p.stack = slices.Delete(p.stack, 0, 1)
	}
	p.trimming = false
	p.scheduleTrim()
}
