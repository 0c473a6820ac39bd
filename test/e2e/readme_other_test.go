//go:build !linux

package e2e

import "errors"

// inOwnNetwork has no counterpart here; f is not called.
func inOwnNetwork(func()) error { return errors.New("no network namespaces on this system") }
