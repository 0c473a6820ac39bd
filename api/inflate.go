package api

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/httpparse"
)

// inflater decompresses one gzip body at a time. The zero value is ready to use.
//
// A few bytes can expand to gigabytes, so memory grows with the output, and a body is rejected as soon as it is too
// large. The library is two to three times as fast as the standard one on small bodies, and allocates nothing on reuse.
type inflater struct {
	gzip   gzip.Reader
	source bytes.Reader
}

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
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		n, err := f.gzip.Read(dst[len(dst):cap(dst)])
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
	case len(coding) == 0 || httpparse.EqualFold(coding, "identity") || !x.req.HasBody() && !x.route.is(gzipped):
		return nil
	case !x.route.is(gzipped):
		return wire.ErrEncoding.With("the content coding %q is not supported here", coding)
	case wire.IsGzip(coding):
		return nil
	}
	e := wire.ErrEncoding.With("the content coding %q is not supported; use gzip", coding)
	e.Header = "Accept-Encoding: gzip\r\n"
	return e
}

// inflate decompresses x.body. If it returns reply.later, that happens off the loop and x is rerun.
func (l *loop) inflate(x *exchange) (_ reply, err error) {
	if x.req == nil || len(x.req.ContentEncoding) == 0 || x.inflated {
		return reply{}, nil
	}
	if err := x.checkEncoding(); err != nil || !x.route.is(gzipped) || !wire.IsGzip(x.req.ContentEncoding) {
		return reply{}, err
	}
	if len(x.body) <= inlineInflateBytes {
		if l.inflater == nil {
			l.inflater = new(inflater)
		}
		if l.inflated, err = l.inflater.inflate(l.inflated[:0], x.body, inlineInflateBytes); err != errInflated {
			x.Scope.Limit().Charge(x.started, len(l.inflated)-len(x.body))
			if x.body, x.inflated = l.inflated, true; x.owned {
				x.body = bytes.Clone(x.body)
			}
			return reply{}, gzipError(err)
		}
	}
	most := int(l.server.bodyMax(x.req))
	return l.prepare(x, func(k kept) (err error) {
		f := inflaters.Get().(*inflater)
		defer inflaters.Put(f)
		sent := len(k.body)
		k.body, err = f.inflate(nil, k.body, most)
		if k.Scope.Limit().Charge(now(), len(k.body)-sent); err == errInflated {
			return problem.TooLarge.With("the body decompresses to more than %d bytes", most)
		}
		k.inflated = true
		return gzipError(err)
	})
}

func gzipError(err error) error {
	if err != nil {
		return wire.ErrBadGzip.With("the body is not gzip: %v", err)
	}
	return nil
}
