//go:build !linux

package main

import "errors"

func newPowerLoss(_, _ string) (crash, error) {
	return nil, errors.New("mode fs needs Linux")
}
