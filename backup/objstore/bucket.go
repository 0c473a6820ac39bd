package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	tries          = 3 // of a request
	requestTimeout = 5 * time.Minute
	objectBytesMax = 1 << 30
)

// bucket is a Store on an S3 server.
type bucket struct {
	core                   *minio.Core
	endpoint, name, prefix string
	unconditional          atomic.Bool // the server has refused If-None-Match as not implemented
}

// openBucket always names a region, or the library would ask for it.
func openBucket(l Location) (*bucket, error) {
	b := &bucket{endpoint: l.Endpoint}
	if l.Endpoint == "" && l.Region != "" {
		b.endpoint = "https://s3." + l.Region + ".amazonaws.com"
	}
	b.name, b.prefix, _ = strings.Cut(strings.TrimPrefix(l.URL, "s3://"), "/")
	b.prefix = strings.Trim(b.prefix, "/")
	if err := s3utils.CheckValidBucketName(b.name); err != nil {
		return nil, fmt.Errorf("%s: %w", l.URL, err)
	}
	u, err := url.Parse(b.endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || strings.Trim(u.Path, "/") != "" ||
		u.User != nil {
		return nil, fmt.Errorf("%s needs --backup-endpoint as http[s]://HOST[:PORT], or for Amazon --backup-region",
			l.URL)
	}
	keys, err := credentialsOf(l)
	if err != nil {
		return nil, err
	}
	b.core, err = minio.NewCore(u.Host, &minio.Options{
		Creds: credentials.New(keys), Secure: u.Scheme == "https", MaxRetries: tries,
		Region: cmp.Or(l.Region, s3utils.GetRegionFromURL(*u), "us-east-1"),
	})
	return b, err
}

// credentialsOf has no chain of fallbacks, which would end at a metadata service that nobody has asked for.
func credentialsOf(l Location) (credentials.Provider, error) {
	switch {
	case l.InstanceRole:
		return &credentials.IAM{}, nil
	case l.AccessKey == "" || l.SecretKey == "":
		return nil, fmt.Errorf("%s needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --backup-instance-role", l.URL)
	}
	return &credentials.Static{Value: credentials.Value{
		AccessKeyID: l.AccessKey, SecretAccessKey: l.SecretKey, SessionToken: l.SessionToken,
		SignerType: credentials.SignatureV4,
	}}, nil
}

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

// Put sends Content-MD5, the one checksum that every provider knows.
func (b *bucket) Put(ctx context.Context, name string, data []byte, once bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	o, sum := minio.PutObjectOptions{DisableContentSha256: true}, md5.Sum(data)
	if once = once && !b.unconditional.Load(); once {
		o.SetMatchETagExcept("*")
	}
	_, err := b.core.PutObject(ctx, b.name, b.key(name), bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(sum[:]), "", o)
	if once && minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented {
		b.unconditional.Store(true)
		return b.Put(ctx, name, data, false)
	}
	return b.explain(err)
}

func (b *bucket) Get(ctx context.Context, name string) (data []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for range tries { // the library does not repeat a response that breaks off
		var body io.ReadCloser
		if body, _, _, err = b.core.GetObject(ctx, b.name, b.key(name), minio.GetObjectOptions{}); err != nil {
			break
		}
		data, err = io.ReadAll(io.LimitReader(body, objectBytesMax))
		body.Close()
		if err == nil {
			break
		}
	}
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, ErrNotFound
	}
	return data, b.explain(err)
}

func (b *bucket) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	o := minio.ListObjectsOptions{Prefix: b.key(folder) + "/", Recursive: true}
	if after != "" {
		o.StartAfter = o.Prefix + after
	}
	for object := range b.core.ListObjectsIter(ctx, b.name, o) {
		if object.Err != nil {
			return b.explain(object.Err)
		}
		if err := visit(Entry{Name: strings.TrimPrefix(object.Key, o.Prefix)}); err != nil {
			return err
		}
	}
	return ctx.Err() // a listing that is cancelled just ends
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := b.core.RemoveObject(ctx, b.name, b.key(name), minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey { // some providers say so
		return nil
	}
	return b.explain(err)
}

// explain names the setting that an error points to.
func (b *bucket) explain(err error) error {
	switch r := minio.ToErrorResponse(err); {
	case err == nil:
		return nil
	case r.StatusCode == http.StatusPreconditionFailed:
		return ErrExists
	case r.Code == minio.NoSuchBucket:
		return fmt.Errorf("%s has no bucket %s: create it, or check the endpoint", b.endpoint, b.name)
	case r.Code == minio.AuthorizationHeaderMalformed || r.StatusCode == http.StatusMovedPermanently:
		return fmt.Errorf("the endpoint or the region is not that of bucket %s: %w", b.name, err)
	case r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s refuses the credentials for bucket %s: %w", b.endpoint, b.name, err)
	case r.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s does not answer like an S3 server with bucket %s: check the endpoint", b.endpoint, b.name)
	case errors.As(err, new(*url.Error)):
		return fmt.Errorf("cannot reach the endpoint %s: %w", b.endpoint, errors.Unwrap(err))
	}
	return fmt.Errorf("the endpoint %s: %.300s", b.endpoint, err.Error())
}
