package main

import (
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// diskRates writes a new file with O_DIRECT, syncing every block, until size or limit is reached, and then reads
// it. The rates are MB/s.
func diskRates(name string, size int, limit time.Duration) (write, read float64, err error) {
	const blockBytes = 4 << 20 // a commit of a few large messages
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL|unix.O_DIRECT|unix.O_DSYNC, 0o600)
	if err != nil {
		return 0, 0, err
	}
	defer os.Remove(name)
	defer f.Close()
	block, err := unix.Mmap(-1, 0, blockBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = unix.Munmap(block) }()
	_, _ = rand.NewChaCha8([32]byte{}).Read(block) // a virtual disk may skip zeros
	pass := func(move func([]byte, int64) (int, error)) float64 {
		begin, at := time.Now(), 0
		for ; at < size && err == nil && time.Since(begin) < limit; at += blockBytes {
			_, err = move(block, int64(at))
		}
		size = at
		return float64(at) / 1e6 / time.Since(begin).Seconds()
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, int64(size))
	write = pass(f.WriteAt)
	read = pass(f.ReadAt)
	return write, read, err
}
