package objstore

import (
	"context"
	"io"
)

type progressKey struct{}

// WithProgress has GetRange call arrived for the bytes of the object as they come, also for those of a request that it
// has to repeat. The calls come from any goroutine, and may outlast GetRange.
func WithProgress(ctx context.Context, arrived func(bytes int)) context.Context {
	return context.WithValue(ctx, progressKey{}, arrived)
}

// ReportProgress is how a Store makes those calls.
func ReportProgress(ctx context.Context, bytes int) {
	if arrived, wanted := ctx.Value(progressKey{}).(func(int)); wanted && bytes > 0 {
		arrived(bytes)
	}
}

// progressReader reports what is read of an object.
type progressReader struct {
	ctx  context.Context
	from io.Reader
}

func (r progressReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	ReportProgress(r.ctx, n)
	return n, err
}
