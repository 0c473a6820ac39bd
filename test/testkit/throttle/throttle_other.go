//go:build !linux

package throttle

import "errors"

// Disks slows the nodes' disks, which is possible on Linux only.
type Disks struct{}

func New(string, int) (*Disks, error) {
	return nil, errors.New("disks can be slowed down on Linux only")
}

func (*Disks) Join(int, int) error  { return nil }
func (*Disks) Limit(int, int) error { return nil }
func (*Disks) Close() error         { return nil }
