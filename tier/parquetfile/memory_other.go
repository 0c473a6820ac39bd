//go:build !linux

package parquetfile

func touch([]byte) {}
