package objstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/xml"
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
)

// bucket is a Store on an S3 server. It makes its four requests itself, and has the library only sign them: the
// library's client changes the host, and takes a web page for an empty listing or a missing object.
type bucket struct {
	endpoint     endpoint
	name, prefix string
	base         url.URL
	keys         keySource
	client       http.Client

	unconditional atomic.Bool // the server has refused If-None-Match as not implemented
	answered      atomic.Bool // a request has succeeded, so the endpoint is right
}

func newTransport() *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: stallMax / 2}).DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: rootCAs()},
		TLSHandshakeTimeout: stallMax / 2,
		MaxIdleConnsPerHost: 16,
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

func openBucket(l Location, transport http.RoundTripper) (_ *bucket, err error) {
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
	b.keys, err = keySourceOf(l, b.endpoint, transport)
	return b, err
}

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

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
		method: http.MethodPut, key: b.key(name), header: header, body: data, accepts: (*answer).isWriteResult,
	})
	switch status := refusalIn(err).status; {
	case once && status == http.StatusPreconditionFailed:
		return ErrExists
	case once && status == http.StatusNotImplemented:
		if err = b.Put(ctx, name, data, false); err == nil { // so it was the condition that the server refused
			b.unconditional.Store(true)
		}
	}
	return err
}

func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := b.do(ctx, request{method: http.MethodGet, key: b.key(name), accepts: (*answer).isObject})
	if refusalIn(err).Code == noSuchKey {
		return nil, ErrNotFound
	}
	return data, err
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	_, err := b.do(ctx, request{method: http.MethodDelete, key: b.key(name), accepts: (*answer).isWriteResult})
	if refusalIn(err).Code == noSuchKey { // some providers say so
		return nil
	}
	return err
}

// page is a part of a listing.
type page struct {
	XMLName               xml.Name
	IsTruncated           *bool
	NextContinuationToken string
	EncodingType          string
	Contents              []struct{ Key, StorageClass string }
}

// decode tells whether an answer is a page. Some stores have a name of their own for its root.
func (p *page) decode(a *answer) bool {
	*p = page{}
	return xml.NewDecoder(bytes.NewReader(a.body)).Decode(p) == nil &&
		(p.XMLName.Local == "ListBucketResult" || p.IsTruncated != nil)
}

func (b *bucket) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	prefix := b.key(folder) + "/"
	query := url.Values{"list-type": {"2"}, "encoding-type": {"url"}, "prefix": {prefix}}
	if after != "" {
		query.Set("start-after", prefix+after)
	}
	for {
		var p page
		if _, err := b.do(ctx, request{method: http.MethodGet, query: query, accepts: p.decode}); err != nil {
			return err
		}
		for _, object := range p.Contents {
			key := object.Key
			if plain, err := url.QueryUnescape(key); err == nil && p.EncodingType == "url" {
				key = plain
			}
			name, ok := strings.CutPrefix(key, prefix)
			if !ok {
				return fmt.Errorf("%s lists %.100q under %s: check the endpoint", b.endpoint, key, prefix)
			} else if name <= after {
				continue
			}
			if err := visit(Entry{Name: name, Archived: b.endpoint.archives(object.StorageClass)}); err != nil {
				return err
			}
		}
		if p.IsTruncated == nil || !*p.IsTruncated {
			return nil
		} else if p.NextContinuationToken == "" || p.NextContinuationToken == query.Get("continuation-token") {
			return fmt.Errorf("%s ends a listing early, and does not say how to go on", b.endpoint)
		}
		query.Set("continuation-token", p.NextContinuationToken)
	}
}
