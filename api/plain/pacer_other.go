//go:build !linux

package plain

func yieldCore() {}
