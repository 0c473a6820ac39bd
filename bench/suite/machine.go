package main

import "path/filepath"

// The disk's limits in MB/s. A part measures them in its own rounds, as facts.
const (
	diskWrites = ": the disk writes"
	diskReads  = ": the disk reads"
)

func measureDisk(l *lab, part string) error {
	write, read, err := diskRates(filepath.Join(l.work, "disk"), 4*l.bulkBytes(), l.duration/2)
	if err == nil {
		l.fact(part+diskWrites, write)
		l.fact(part+diskReads, read)
	}
	return err
}
