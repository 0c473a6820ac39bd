package main

import (
	"net"
	"path/filepath"
	"time"

	"ayder/test/testkit"
)

// The machine's limits in MB/s. A part measures those that it needs in its own rounds, as facts.
const (
	diskWrites = ": the disk writes"
	diskReads  = ": the disk reads"
	loopback   = ": loopback carries"
)

func measureDisk(l *lab, part string) error {
	write, read, err := diskRates(filepath.Join(l.work, "disk"), 4*l.bulkBytes(), l.duration/2)
	if err == nil {
		l.fact(part+diskWrites, write)
		l.fact(part+diskReads, read)
	}
	return err
}

// measureLoopback sends megabytes over one connection.
func measureLoopback(l *lab, part string) error {
	listener, err := net.Listen("tcp", testkit.Loopback+":0")
	if err != nil {
		return err
	}
	defer listener.Close()
	from, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := listener.Accept()
	if err != nil {
		return err
	}
	go func() {
		defer to.Close()
		for block, err := make([]byte, 1<<20), error(nil); err == nil; { // until the reader closes
			_, err = to.Write(block)
		}
	}()
	begin, bytes := time.Now(), 0
	for block := make([]byte, 1<<20); time.Since(begin) < l.duration/2; {
		n, err := from.Read(block)
		bytes += n
		if err != nil {
			return err
		}
	}
	l.fact(part+loopback, float64(bytes)/1e6/time.Since(begin).Seconds())
	return nil
}
