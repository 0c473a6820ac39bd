package main

import (
	"context"
	"fmt"
	"io"
	"net/textproto"
)

// floorHeaderBytes precede each message in the floor's log, and on the way to its reader.
const floorHeaderBytes = 20

// floorSystem is the least that a client of bench/floor can do. Its producers pipeline on one connection.
type floorSystem struct{ conn *textproto.Conn }

func connectFloor(_ context.Context, addrs []string) (system, error) {
	conn, err := textproto.Dial("tcp", addrs[0])
	return floorSystem{conn}, err
}

// closeWith ends blocked calls when ctx ends.
func (s floorSystem) closeWith(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = s.conn.Close() })
}

func (s floorSystem) produce(ctx context.Context, value []byte) error {
	defer s.closeWith(ctx)()
	id := s.conn.Next()
	s.conn.StartRequest(id)
	fmt.Fprintf(s.conn.W, "POST / HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s", len(value), value)
	err := s.conn.W.Flush()
	s.conn.EndRequest(id)
	s.conn.StartResponse(id)
	defer s.conn.EndResponse(id)
	if err != nil {
		return err
	}
	_, err = s.conn.R.ReadSlice('}') // which ends a response
	return err
}

func (s floorSystem) consume(ctx context.Context, got func([]byte)) error {
	defer s.closeWith(ctx)()
	if err := s.conn.PrintfLine("SUBSCRIBE / HTTP/1.1\r\n"); err != nil {
		return err
	}
	record := make([]byte, floorHeaderBytes+messageBytes)
	for {
		if _, err := io.ReadFull(s.conn.R, record); err != nil {
			return err
		}
		got(record[floorHeaderBytes:])
	}
}
