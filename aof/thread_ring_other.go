//go:build !linux

package aof

import "errors"

func (t *Thread) startRing() error { return errors.ErrUnsupported }
