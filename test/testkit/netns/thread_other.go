//go:build !linux

package netns

import (
	"errors"
	"os"
)

var errNotLinux = errors.New("network namespaces exist on Linux only")

func newNamespace() (*os.File, error) { return nil, errNotLinux }

func within(*os.File, func() error) error { return errNotLinux }
