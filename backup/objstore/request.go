package objstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"

	"ayder/internal/backoff"
)

const (
	// A request is tried a few times in quick succession, which gets past a connection that was closed while idle.
	// Waiting for longer is up to the caller.
	tries      = 3
	firstPause = 200 * time.Millisecond

	objectBytesMax = 1 << 30
	answerBytesMax = 8 << 20 // of anything else; a page of 1,000 of the longest keys has half of it

	noSuchKey   = "NoSuchKey"
	emptySHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
)

// request is a call of S3.
type request struct {
	method, key string // without a key, it concerns the bucket
	query       url.Values
	header      http.Header
	body        []byte
	accepts     func(*answer) bool // tells whether an answer with the status of success is from a store
}

// do returns the body of the answer.
func (b *bucket) do(ctx context.Context, r request) ([]byte, error) {
	for try := 1; ; try++ {
		body, err := b.try(ctx, r)
		if try == tries || !errors.Is(err, ErrUnavailable) || errors.Is(err, errStalled) {
			return body, err
		}
		if !backoff.Sleep(ctx, rand.N(firstPause*time.Duration(try))) {
			return nil, fmt.Errorf("%w, after this: %v", ctx.Err(), err)
		}
	}
}

func (b *bucket) try(ctx context.Context, r request) ([]byte, error) {
	w := watch(ctx, len(r.body))
	defer w.stop()
	k, err := b.keys.get(w)
	if err != nil {
		return nil, err
	}
	a, err := b.exchange(w, r, k)
	if err != nil {
		return nil, cmp.Or(w.ended(b.endpoint.String()), err)
	}
	if a.status/100 == 2 && r.accepts(a) {
		b.answered.Store(true)
		return a.body, nil
	}
	refused := a.refusal()
	err = b.explain(refused)
	if b.isTransient(refused) || (refused.concernsKeys() && !errors.Is(err, ErrArchived) &&
		b.keys.renewed(w, k, refused.keysExpired())) {
		err = unavailable(err)
	}
	return nil, err
}

// exchange sends a request once, and reads all of the answer.
func (b *bucket) exchange(w *watchdog, r request, k keys) (*answer, error) {
	u := b.base
	u.Path += r.key
	u.RawPath, u.RawQuery = s3utils.EncodePath(u.Path), s3utils.QueryEncode(r.query)
	out := (&http.Request{Method: r.method, URL: &u, Header: http.Header{
		"User-Agent": {"ayder"}, "X-Amz-Content-Sha256": {emptySHA256},
	}}).WithContext(w.ctx)
	maps.Copy(out.Header, r.header)
	if len(r.body) > 0 {
		body := &detachableReader{data: r.body}
		defer body.detach()
		out.Body, out.ContentLength = io.NopCloser(&watchedReader{from: body, w: w}), int64(len(r.body))
		out.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD") // the signature covers its MD5
	}
	sign := signer.SignV4
	if s3utils.IsAmazonOutpostsEndpoint(b.endpoint.url) {
		sign = signer.SignV4Outposts
	}
	in, err := b.client.Do(sign(*out, k.id, k.secret, k.token, b.endpoint.region))
	if err != nil {
		err = fmt.Errorf("cannot reach the endpoint %s://%s: %w", u.Scheme, u.Host, errors.Unwrap(err))
		if isTransientConnectionError(err) {
			err = unavailable(err)
		}
		return nil, err
	}
	defer in.Body.Close()
	w.progress()
	limit, from := int64(answerBytesMax), io.Reader(in.Body)
	if r.method == http.MethodGet && r.key != "" && in.StatusCode/100 == 2 {
		limit, from = objectBytesMax, progressReader{w.ctx, from}
	}
	body, err := readAll(w, io.LimitReader(from, limit+1), in.ContentLength)
	if err != nil {
		return nil, unavailable(fmt.Errorf("the answer of %s breaks off: %w", b.endpoint, err))
	} else if int64(len(body)) > limit {
		return nil, fmt.Errorf("the answer of %s has more than %d bytes: check the endpoint", b.endpoint, limit)
	}
	return &answer{in.StatusCode, in.Header, body}, nil
}

// readAll reads what is announced to have a size. It believes that only as far as a lie would cost little.
func readAll(w *watchdog, from io.Reader, size int64) ([]byte, error) {
	all := bytes.NewBuffer(make([]byte, 0, min(max(size, 0), answerBytesMax)+bytes.MinRead))
	_, err := all.ReadFrom(&watchedReader{from: from, w: w})
	return all.Bytes(), err
}

// detachableReader lets go of the caller's bytes when a request ends, because net/http may go on reading after it has
// returned an early answer.
type detachableReader struct {
	mu   sync.Mutex
	data []byte
}

func (r *detachableReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

func (r *detachableReader) detach() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.data = nil
}

// refusalIn returns the answer behind an error. Without one, its fields are zero.
func refusalIn(err error) *refusal {
	r, _ := errors.AsType[*refusal](err)
	return cmp.Or(r, &refusal{})
}

// isTransient includes what a proxy sends while the store behind it is away: a page, or a 404 where there was a store.
func (b *bucket) isTransient(r *refusal) bool {
	return isTransientStatus(r.status) || transientCodes[r.Code] ||
		(r.Code == "" && (r.status/100 == 2 || (r.status == http.StatusNotFound && b.answered.Load())))
}

// explain names the setting that a refusal points to.
func (b *bucket) explain(r *refusal) error {
	switch {
	case r.Code == "InvalidObjectState":
		return fmt.Errorf("%w: thaw it at the provider, and remove the rule that archives objects", ErrArchived)
	case r.Code == "NoSuchBucket":
		return fmt.Errorf("%s has no bucket %s: create it, or check the endpoint", b.endpoint, b.name)
	case r.Code == "AuthorizationHeaderMalformed" || r.status/100 == 3:
		return fmt.Errorf("the endpoint %s or the region %s is not that of bucket %s: %w",
			b.endpoint, b.endpoint.region, b.name, r)
	case r.Code == "RequestTimeTooSkewed":
		return fmt.Errorf("the clocks of this machine and of %s differ: %w", b.endpoint, r)
	case r.Code == "PathStyleDomainForbidden" || r.Code == "SecondLevelDomainForbidden":
		return fmt.Errorf("%s needs %s: %w", b.endpoint, b.endpoint.names.VirtualHost, r)
	case r.concernsKeys():
		return fmt.Errorf("%s refuses the credentials for bucket %s: %w", b.endpoint, b.name, r)
	case r.status == http.StatusNotFound || (r.Code == "" && r.status/100 == 2):
		return fmt.Errorf("%s does not answer like an S3 server with bucket %s: check the endpoint: %w",
			b.endpoint, b.name, r)
	}
	return fmt.Errorf("the endpoint %s: %w", b.endpoint, r)
}
