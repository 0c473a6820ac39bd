package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strconv"
	"strings"

	"ayder/aof"
)

// GetTail is Store.GetRange for the last n bytes.
func GetTail(ctx context.Context, s Store, name string, n int64) (data []byte, size int64, err error) {
	return s.GetRange(ctx, name, -1, n)
}

func checkRange(name string, n int64) error {
	if n <= 0 || n > objectBytesMax {
		return fmt.Errorf("cannot read %d bytes of %s", n, name)
	}
	return nil
}

// clampRange returns the part of a range that an object of this size has.
func clampRange(off, n, size int64) (start, end int64) {
	if off < 0 {
		return max(size-n, 0), size
	}
	start = min(off, size)
	return start, start + min(n, size-start)
}

// cutRange copies, so that a cached part does not hold the whole object.
func cutRange(whole []byte, off, n int64) []byte {
	start, end := clampRange(off, n, int64(len(whole)))
	return append([]byte(nil), whole[start:end]...)
}

func (b *bucket) GetRange(ctx context.Context, name string, off, n int64) (data []byte, size int64, err error) {
	if err := checkRange(name, n); err != nil {
		return nil, 0, err
	}
	span := fmt.Sprintf("bytes=%d-%d", off, off+n-1)
	if off < 0 {
		span = fmt.Sprintf("bytes=-%d", n)
	}
	var got *answer
	_, err = b.do(ctx, request{
		method: http.MethodGet, key: b.key(name), header: http.Header{"Range": {span}},
		accepts: func(a *answer) bool {
			got = a
			return a.isPart() || a.isObject()
		},
	})
	switch {
	case refusalIn(err).status == http.StatusRequestedRangeNotSatisfiable && off > 0:
		_, size, err = b.GetRange(ctx, name, -1, 1) // not every store tells the size with this refusal
		if err == nil && size > off {
			return nil, 0, unavailable(fmt.Errorf("%s refuses %s of %s, which has %d", b.endpoint, span, name, size))
		}
		return nil, size, err
	case refusalIn(err).status == http.StatusRequestedRangeNotSatisfiable: // it is empty, or the store is strict
		data, err = b.Get(ctx, name)
		return cutRange(data, off, n), int64(len(data)), err
	case err != nil:
		return nil, 0, b.explainMissing(ctx, name, err)
	}
	sent := got.header.Get("Content-Range")
	if !got.isPart() || sent == contentRange(0, int64(len(got.body)), int64(len(got.body))) {
		return cutRange(got.body, off, n), int64(len(got.body)), nil // the store, or a proxy, may ignore ranges
	}
	_, total, _ := strings.Cut(sent, "/")
	size, err = strconv.ParseInt(total, 10, 64)
	start, end := clampRange(off, n, size)
	if err != nil || size < 0 || int64(len(got.body)) != end-start ||
		(size > 0 && sent != contentRange(start, end, size)) {
		return nil, 0, fmt.Errorf("%s answers %s of %s with %d bytes as %.60q",
			b.endpoint, span, name, len(got.body), sent)
	}
	return got.body, size, nil
}

func contentRange(start, end, size int64) string {
	return fmt.Sprintf("bytes %d-%d/%d", start, end-1, size)
}

func (d directory) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	if err := checkRange(name, n); err != nil {
		return nil, 0, err
	}
	var size int64
	data, err := d.call(ctx, 0, func(w *watchdog) (data []byte, err error) {
		data, size, err = d.readRange(w, d.path(name), off, n)
		if errors.Is(err, fs.ErrNotExist) {
			err = d.explainMissing(ErrNotFound)
		}
		return data, err
	})
	if err != nil {
		return nil, 0, err // the work may still be running, and write to size
	}
	return data, size, nil
}

func (d directory) readRange(w *watchdog, path string, off, n int64) (data []byte, size int64, err error) {
	before, err := d.fs.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	f, err := aof.OpenReader(d.fs, path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	after, err := d.fs.Stat(path)
	if err != nil {
		return nil, 0, err
	} else if size = after.Size(); size != before.Size() { // which of the two is open?
		return nil, 0, unavailable(fmt.Errorf("%s was replaced while it was opened", path))
	}
	start, end := clampRange(off, n, size)
	if err := skip(f, start); err != nil {
		return nil, 0, err
	}
	data = make([]byte, end-start)
	if _, err := io.ReadFull(&watchedReader{from: progressReader{w.ctx, f}, w: w}, data); err != nil {
		return nil, 0, fmt.Errorf("reading %s: %w", path, err)
	}
	return data, size, nil
}
