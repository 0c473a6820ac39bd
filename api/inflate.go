package api

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/recordbatch"
)

// inflater decompresses one body at a time. The zero value is ready to use.
//
// A few bytes can expand to gigabytes, so memory grows with the output, and a body is rejected as soon as it is too
// large. The library is two to three times as fast as the standard one on small bodies, and allocates nothing on reuse.
type inflater struct {
	gzip   gzip.Reader
	zstd   *zstd.Decoder // nil until it is needed
	source bytes.Reader
}

// zstdWindowMax is what levels up to 19 use. A decoder allocates the window that a body asks for.
const zstdWindowMax = 8 << 20

// errInflated says that more than was allowed would come out.
var errInflated = errors.New("decompressed size exceeds the limit")

// inflate decompresses z and appends it to dst. It returns errInflated if the result exceeds `most` bytes; any other
// error means that z is not gzip.
func (f *inflater) inflate(dst, z []byte, most int) ([]byte, error) {
	f.source.Reset(z)
	defer f.source.Reset(nil)
	if err := f.gzip.Reset(&f.source); err != nil {
		return dst, err
	}
	return appendInflated(dst, &f.gzip, most)
}

// inflateZstd is inflate for zstd.
func (f *inflater) inflateZstd(dst, z []byte, most int) ([]byte, error) {
	if len(z) == 0 {
		return dst, io.ErrUnexpectedEOF
	}
	if f.zstd == nil { // The options are valid, and with a concurrency of 1 there is no goroutine to close.
		f.zstd, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(zstdWindowMax))
	}
	f.source.Reset(z)
	defer f.source.Reset(nil)
	if err := f.zstd.Reset(&f.source); err != nil {
		return dst, err
	}
	return appendInflated(dst, f.zstd, most)
}

// inflateSnappy is inflate for one block of Snappy. dst must be empty.
func (*inflater) inflateSnappy(dst, z []byte, most int) ([]byte, error) {
	switch size, err := snappy.DecodedLen(z); {
	case err != nil || size > recordbatch.SnappyRatioMax*len(z):
		return dst, snappy.ErrCorrupt
	case size > most:
		return dst, errInflated
	}
	return snappy.Decode(dst[:cap(dst)], z)
}

// contentCoding is one that a request's body may have.
type contentCoding struct {
	name    string // for errors
	inflate func(f *inflater, dst, z []byte, most int) ([]byte, error)
}

var (
	gzipCoding   = &contentCoding{"gzip", (*inflater).inflate}
	zstdCoding   = &contentCoding{"zstd with a window of at most 8 MiB", (*inflater).inflateZstd}
	snappyCoding = &contentCoding{"one block of Snappy", (*inflater).inflateSnappy}
)

// codingNamed returns nil for one that is not supported.
func codingNamed(name []byte) *contentCoding {
	switch {
	case wire.IsGzip(name):
		return gzipCoding
	case httpparse.EqualFold(name, "zstd"):
		return zstdCoding
	case httpparse.EqualFold(name, "snappy"):
		return snappyCoding
	}
	return nil
}

func appendInflated(dst []byte, r io.Reader, most int) ([]byte, error) {
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		n, err := r.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst) > most:
			return dst, errInflated
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst, err
		}
	}
}

// inflaters are for use off the loops: a megabyte takes ten milliseconds.
var inflaters = sync.Pool{New: func() any { return new(inflater) }}

// checkEncoding refuses codings that the route's bodies cannot have.
func (x *exchange) checkEncoding() error {
	coding := x.req.ContentEncoding
	switch {
	case len(coding) == 0 || httpparse.EqualFold(coding, "identity") || (!x.req.HasBody() && !x.route.is(gzipped)):
		return nil
	case !x.route.is(gzipped):
		return wire.ErrEncoding.With("the content coding %q is not supported here", coding)
	case codingNamed(coding) != nil:
		return nil
	}
	e := wire.ErrEncoding.With("the content coding %q is not supported; use gzip, zstd or snappy", coding)
	e.Header = "Accept-Encoding: gzip, zstd, snappy\r\n"
	return e
}

// inflate decompresses x.body. If it returns reply.later, that happens off the loop and x is rerun.
func (l *loop) inflate(x *exchange) (_ reply, err error) {
	if x.req == nil || len(x.req.ContentEncoding) == 0 || x.inflated {
		return reply{}, nil
	}
	coding := codingNamed(x.req.ContentEncoding)
	if err := x.checkEncoding(); err != nil || !x.route.is(gzipped) || coding == nil {
		return reply{}, err
	}
	if coding != zstdCoding && len(x.body) <= inlineInflateBytes { // a loop would keep the window of zstd for good
		if l.inflater == nil {
			l.inflater = new(inflater)
		}
		l.inflated, err = coding.inflate(l.inflater, l.inflated[:0], x.body, inlineInflateBytes)
		if err != errInflated {
			x.Scope.Limit().Charge(x.started, len(l.inflated)-len(x.body))
			if x.args.binary {
				refundRows(x.Scope.Limit(), l.inflated)
			}
			x.body = l.inflated
			x.inflated = true
			if x.owned {
				x.body = bytes.Clone(x.body)
			}
			return reply{}, codingError(coding.name, err)
		}
	}
	most, binary := int(l.server.bodyMax(x.req)), x.args.binary
	return l.prepare(x, func(k detachedRequest) (err error) {
		f := inflaters.Get().(*inflater)
		defer inflaters.Put(f)
		sent := len(k.body)
		k.body, err = coding.inflate(f, nil, k.body, most)
		k.Scope.Limit().Charge(now(), len(k.body)-sent)
		if binary {
			refundRows(k.Scope.Limit(), k.body)
		}
		if err == errInflated {
			return problem.TooLarge.With("the body decompresses to more than %d bytes", most)
		}
		k.inflated = true
		return codingError(coding.name, err)
	})
}

func codingError(coding string, err error) error {
	if err != nil {
		return wire.ErrBadGzip.With("the body is not %s: %v", coding, err)
	}
	return nil
}
