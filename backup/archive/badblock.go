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

func (s badBlockStore) Get(ctx context.Context, name string) ([]byte, error) {
	return s.read(ctx, func() ([]byte, error) { return s.Store.Get(ctx, name) })
}

func (s badBlockStore) GetRange(ctx context.Context, name string, off, n int64) (data []byte, size int64, err error) {
	data, err = s.read(ctx, func() (b []byte, err error) {
		b, size, err = s.Store.GetRange(ctx, name, off, n)
		return b, err
	})
	return data, size, err
}

// read believes an I/O error only if it comes again after a listing has worked, because a network mount gives the same
// error while its server is away.
func (s badBlockStore) read(ctx context.Context, get func() ([]byte, error)) ([]byte, error) {
	b, err := get()
	if !errors.Is(err, syscall.EIO) || s.List(ctx, markers, "", func(objstore.Entry) error { return nil }) != nil {
		return b, err
	}
	if b, err = get(); errors.Is(err, syscall.EIO) {
		err = fmt.Errorf("%w: %w", errDamaged, err)
	}
	return b, err
}
