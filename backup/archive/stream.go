package archive

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"

	"ayder/backup/objstore"
)

var streamDecoders = sync.Pool{New: func() any {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(objectBytesMax), zstd.WithDecoderConcurrency(1))
	return d // the options are valid
}}

// readFrame has read take what a zstd frame holds.
func readFrame(frame io.Reader, read func(plain io.Reader) error) error {
	d := streamDecoders.Get().(*zstd.Decoder)
	defer streamDecoders.Put(d)
	defer d.Reset(nil) // or it would keep the frame in memory
	if err := d.Reset(frame); err != nil {
		return err
	}
	return read(d)
}

// getFirstPart begins a stream. An encrypted object comes whole, because no part of it can be trusted alone.
func (a *Archive) getFirstPart(ctx context.Context, name string) ([]byte, error) {
	if a.key != nil {
		return a.store.Get(ctx, name)
	}
	return objstore.GetPart(ctx, a.store, name, 0)
}

// stream has read take an object's plain bytes. bad says what is wrong with those; err is a failure to fetch a part.
func (a *Archive) stream(ctx context.Context, name string, first []byte, read func(io.Reader) error) (bad, err error) {
	parts := &partReader{ctx: ctx, store: a.store, name: name, off: int64(len(first))}
	parts.more = a.key == nil && len(first) == objstore.PartBytes
	bad = a.open(name, first, func(frame []byte) error {
		parts.part = frame
		return readFrame(parts, read)
	})
	return bad, parts.err
}

// partReader reads an object on from a part that has been fetched.
type partReader struct {
	ctx   context.Context
	store objstore.Store
	name  string
	part  []byte // what is left of it
	off   int64  // of the next one
	more  bool
	err   error
}

func (r *partReader) Read(p []byte) (int, error) {
	if len(r.part) == 0 && r.more {
		r.part, r.err = objstore.GetPart(r.ctx, r.store, r.name, r.off)
		r.off, r.more = r.off+int64(len(r.part)), r.err == nil && len(r.part) == objstore.PartBytes
	}
	if r.err != nil {
		return 0, r.err
	} else if len(r.part) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.part)
	r.part = r.part[n:]
	return n, nil
}

// verify reads an object of a known state again. If its sum is not known, the checksum of its zstd frame has to do. A
// wrong header is damage, since it was written with this key.
func (a *Archive) verify(ctx context.Context, o object) error {
	first, err := a.getFirstPart(ctx, o.name())
	if err != nil {
		return err
	}
	bad, err := a.stream(ctx, o.name(), first, o.compare)
	if bad != nil && err == nil {
		err = fmt.Errorf("%w: %s has changed", errDamaged, o.name())
	}
	return err
}

// compare reads an object's plain bytes. Its sum must be that of all of them, or of what follows the first line.
func (o object) compare(plain io.Reader) error {
	whole, rest := sha256.New(), sha256.New()
	r, err := bufio.NewReader(io.TeeReader(plain, whole)), bufio.ErrBufferFull
	for errors.Is(err, bufio.ErrBufferFull) {
		_, err = r.ReadSlice('\n')
	}
	if err == nil {
		_, err = r.WriteTo(rest)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if o.sum != (digest{}) && !bytes.HasPrefix(whole.Sum(nil), o.sum[:]) && !bytes.HasPrefix(rest.Sum(nil), o.sum[:]) {
		return errors.New("it has another sum")
	}
	return nil
}
