package api

import (
	"strconv"
	"time"
)

// What a node says of itself in /metrics_ha, because no other node knows it: its program, its disk, its clock.

// Self is the part of it that the program knows.
type Self struct {
	Version       string
	AdvertiseAddr string // host:port where its settings have the other nodes reach it; empty: a single node
	DiskFree      uint64 // bytes of the file system that has the data; 0: not known
	DiskSize      uint64
	DiskFull      bool // there is no space for another segment
}

// withSelf answers a status with what the node says of itself. A goroutine asks, because a file system may take its time.
func (l *loop) withSelf(x *exchange, st *ClusterStatus) (reply, error) {
	if l.server.selfCalls.Add(1) > selfCallsMax {
		l.server.selfCalls.Add(-1)
		return reply{}, errOverloaded.with("too many requests are waiting for the file system")
	}
	l.exclude(x.conn)
	c, m := x.conn, x.meta
	go func() {
		defer l.server.selfCalls.Add(-1)
		b := st.appendJSON(nil)
		b = append(l.server.appendSelf(b[:len(b)-1]), '}')
		l.net.Post(func() { l.finish(c, &m, 0, &reply{status: 200, body: b}) })
	}()
	return reply{later: true}, nil
}

func (s *Server) appendSelf(b []byte) []byte {
	if s.options.Self == nil {
		return b
	}
	self := s.options.Self()
	b = appendStringMember(b, "version", self.Version)
	b = appendStringMember(b, "advertise_addr", self.AdvertiseAddr)
	b = appendMember(b, "disk_free_bytes", self.DiskFree)
	b = appendMember(b, "disk_size_bytes", self.DiskSize)
	b = appendBoolMember(b, "disk_full", self.DiskFull)
	b = appendMember(b, "clock_ms", uint64(time.Now().UnixMilli()))
	correction := time.Duration(0)
	if s.clock.correction != nil {
		correction = s.clock.correction()
	}
	return strconv.AppendInt(append(b, `,"clock_correction_ms":`...), correction.Milliseconds(), 10)
}
