package archive

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"ayder/backup/objstore"
)

// badBlockStore makes damage of a file that its disk cannot read, so that a Writer replaces it.
type badBlockStore struct{ objstore.Store }

// Get believes an I/O error only if it comes again after a listing has worked, because a network mount gives the same
// error while its server is away.
func (s badBlockStore) Get(ctx context.Context, name string) ([]byte, error) {
	b, err := s.Store.Get(ctx, name)
	if !errors.Is(err, syscall.EIO) || s.List(ctx, markers, "", func(objstore.Entry) error { return nil }) != nil {
		return b, err
	}
	if b, err = s.Store.Get(ctx, name); errors.Is(err, syscall.EIO) {
		err = fmt.Errorf("%w: %w", errDamaged, err)
	}
	return b, err
}
