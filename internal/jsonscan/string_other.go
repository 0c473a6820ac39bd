//go:build !amd64

package jsonscan

// escapeBlocks leaves all to escapeWords.
func escapeBlocks(_, _ []byte) (written, read int) { return 0, 0 }
