//go:build !linux

package proc

import "errors"

// DiskTools reports why disks cannot be made here: loop devices need Linux.
func DiskTools(...string) error { return errors.New("loop-mounted disks need Linux") }
