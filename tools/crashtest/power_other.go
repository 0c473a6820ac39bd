//go:build !linux

package main

import "errors"

func newPowerLoss(*options, string) (crash, error) {
	return nil, errors.New("mode fs needs Linux")
}
