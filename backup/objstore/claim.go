package objstore

import (
	"bytes"
	"context"
	"errors"
)

// Claim writes an object under a name for which several writers may compete, and returns ErrExists if another has won.
// A call that has failed may have arrived, or may still do so. So the caller repeats it with the same data, and with
// readFirst, until it knows. Reading first also serves a store without conditional writes.
func Claim(ctx context.Context, s Store, name string, data []byte, readFirst bool) error {
	if readFirst { // some stores refuse any second write of a name
		if err := Holds(ctx, s, name, data); !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	err := s.Put(ctx, name, data, true)
	if errors.Is(err, ErrExists) { // perhaps by a try whose response was lost
		return Holds(ctx, s, name, data)
	}
	return err
}

// Holds returns nil if an object has these data, and ErrExists if it has others.
func Holds(ctx context.Context, s Store, name string, data []byte) error {
	found, err := s.Get(ctx, name)
	if errors.Is(err, ErrArchived) || (err == nil && !bytes.Equal(found, data)) {
		return ErrExists
	}
	return err
}
