package objstore

import (
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"ayder/aof"
)

// bucket is a Store on an S3 server. It makes its few requests itself, and has the library only sign them: the
// library's client changes the host, and takes a web page for an empty listing or a missing object.
type bucket struct {
	endpoint     endpoint
	name, prefix string
	base         url.URL
	keys         keySource
	client       http.Client

	unconditional atomic.Bool // the server has refused If-None-Match as not implemented
	firstVersion  atomic.Bool // the server knows only the first version of listings
	sawVersion    atomic.Bool // an answer has named a version
	sawMarker     atomic.Bool // a deletion has only added a marker
	answered      atomic.Bool // a request has succeeded, so the endpoint is right
}

func newTransport() *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: stallMax / 2}).DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: rootCAs()},
		TLSHandshakeTimeout: stallMax / 2,
		MaxIdleConnsPerHost: 64, // as many as the readers of tiered topics use at a time
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
	}
}

// rootCAs adds those in SSL_CERT_FILE to the system's, which Go does not do on macOS. nil means the system's.
func rootCAs() *x509.CertPool {
	text, err := os.ReadFile(os.Getenv("SSL_CERT_FILE"))
	if err != nil {
		return nil
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM(text)
	return pool
}

func openBucket(fsys aof.FS, l Location, transport http.RoundTripper) (_ *bucket, err error) {
	b := &bucket{client: http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	b.name, b.prefix, _ = strings.Cut(strings.TrimPrefix(l.URL, "s3://"), "/")
	b.prefix = strings.Trim(b.prefix, "/")
	err = errors.Join(s3utils.CheckValidBucketName(b.name), s3utils.CheckValidObjectNamePrefix(b.prefix))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.URL, err)
	}
	if b.endpoint, err = endpointOf(l); err != nil {
		return nil, err
	}
	if b.base, err = b.endpoint.bucketURL(b.name, l.VirtualHost); err != nil {
		return nil, err
	}
	b.keys, err = keySourceOf(fsys, l, b.endpoint, transport)
	return b, err
}

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

// folderKey is what the keys in a folder begin with. It is "" for a whole bucket.
func (b *bucket) folderKey(folder string) string { return strings.TrimPrefix(b.key(folder)+"/", "/") }

// Put sends Content-MD5, the one checksum that every provider knows.
func (b *bucket) Put(ctx context.Context, name string, data []byte, once bool) error {
	sum := md5.Sum(data)
	header := http.Header{
		"Content-Md5":  {base64.StdEncoding.EncodeToString(sum[:])},
		"Content-Type": {"application/octet-stream"},
	}
	if once = once && !b.unconditional.Load(); once {
		header.Set("If-None-Match", "*")
	}
	_, err := b.do(ctx, request{
		method: http.MethodPut, key: b.key(name), header: header, body: data, accepts: b.acceptsWrite,
	})
	switch r := refusalIn(err); {
	case once && r.status == http.StatusPreconditionFailed:
		return ErrExists
	case once && r.notImplemented():
		if err = b.Put(ctx, name, data, false); err == nil { // so it was the condition that the server refused
			b.unconditional.Store(true)
		}
	}
	return err
}

func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := b.do(ctx, request{method: http.MethodGet, key: b.key(name), accepts: func(a *answer) bool {
		b.noteVersion(a)
		return a.isObject()
	}})
	return data, b.explainMissing(ctx, name, err)
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	_, err := b.do(ctx, request{method: http.MethodDelete, key: b.key(name), accepts: b.acceptsWrite})
	if err = b.explainMissing(ctx, name, err); errors.Is(err, ErrNotFound) { // some providers say so
		return nil
	}
	return err
}

// explainMissing turns a refusal into ErrNotFound if the object does not exist. Some stores deny access to a missing
// object unless the key may list the whole bucket, so then a listing decides.
func (b *bucket) explainMissing(ctx context.Context, name string, err error) error {
	r := refusalIn(err)
	if r.Code == noSuchKey {
		return ErrNotFound
	} else if r.Code != "AccessDenied" || errors.Is(err, ErrUnavailable) {
		return err
	}
	failed := b.list(ctx, b.key(name), "", 0, func(o listed) error {
		if o.Key == b.key(name) {
			return err
		}
		return nil
	})
	switch {
	case failed == nil:
		return ErrUnlisted
	case errors.Is(failed, ErrUnavailable) || ctx.Err() != nil:
		return failed
	}
	return err
}
