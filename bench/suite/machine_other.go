//go:build !linux

package main

import (
	"errors"
	"time"
)

func diskRates(string, int, time.Duration) (write, read float64, err error) {
	return 0, 0, errors.ErrUnsupported
}
