//go:build !linux

package manual

import "errors"

// inOwnNetwork has no counterpart here; f is not called.
func inOwnNetwork(func()) error { return errors.New("no network namespaces on this system") }
