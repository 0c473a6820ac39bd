//go:build !linux

package main

import "errors"

func withBadBlocks([]int64, func() error) error { return errors.New("they need Linux's seccomp") }
