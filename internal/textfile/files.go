package textfile

import (
	"io"
	"os"
)

// Files opens the files that an operator has named, which may be pipes. A simulated server has its own.
type Files func(path string) (io.ReadCloser, error)

// OS is the operating system's Files, and the zero value.
var OS Files

// Open opens a file for reading.
func (f Files) Open(path string) (io.ReadCloser, error) {
	if f == nil {
		return os.Open(path)
	}
	return f(path)
}

// Read reads a whole file.
func (f Files) Read(path string) ([]byte, error) {
	r, err := f.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}
