package archivetest

import "context"

// RangeOf builds a fake store's GetRange on its Get, so that what that counts or refuses holds for ranges too.
func RangeOf(
	ctx context.Context, get func(context.Context, string) ([]byte, error), name string, off, n int64,
) (data []byte, size int64, err error) {
	if data, err = get(ctx, name); err != nil {
		return nil, 0, err
	}
	size = int64(len(data))
	if off < 0 {
		off = max(size-n, 0)
	}
	return data[min(off, size):min(off+n, size)], size, nil
}
