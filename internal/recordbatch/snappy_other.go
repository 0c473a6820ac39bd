//go:build !amd64 || purego

package recordbatch

// decodeFast leaves all to the library.
func decodeFast(_, _ []byte) bool { return false }
