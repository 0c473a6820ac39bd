package objstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"ayder/aof"
	"ayder/test/testkit"
)

// roundTripFunc stands for the whole network, so that these tests can name any host and reach none.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (w roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return w(r) }

func bucketOn(t *testing.T, l Location, w roundTripFunc) *bucket {
	t.Helper()
	b, err := openBucket(aof.OS(), l, w)
	testkit.Must(t, err)
	return b
}

// reply has headers in pairs.
func reply(status int, body string, headers ...string) (*http.Response, error) {
	r := &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return r, nil
}

func always(status int, body string, headers ...string) roundTripFunc {
	return func(*http.Request) (*http.Response, error) { return reply(status, body, headers...) }
}

func s3Error(code string) string {
	return `<?xml version="1.0"?>` + "\n<Error><Code>" + code + "</Code><Message>No</Message></Error>"
}

func listing(rest string) string { return "<ListBucketResult>" + rest + "</ListBucketResult>" }

const (
	somewhere = "https://s3.test"
	firstPage = "<IsTruncated>true</IsTruncated><NextContinuationToken>n</NextContinuationToken>" +
		"<Contents><Key>a/b/f/1</Key></Contents>"
)

func entriesOf(ctx context.Context, s Store) (entries []Entry, err error) {
	err = s.List(ctx, "f", "", func(e Entry) error {
		entries = append(entries, e)
		return nil
	})
	return entries, err
}

// everyCall returns the error of each method by its name.
func everyCall(ctx context.Context, s Store) map[string]error {
	_, get := s.Get(ctx, "f/1")
	_, list := entriesOf(ctx, s)
	return map[string]error{
		"Get": get, "List": list, "Put": s.Put(ctx, "f/1", []byte("x"), true), "Delete": s.Delete(ctx, "f/1"),
	}
}

func TestWhichFailuresAreTransient(t *testing.T) {
	fails := func(err error) roundTripFunc { return func(*http.Request) (*http.Response, error) { return nil, err } }
	const html = "<html><body><h1>Back in a minute</h1></body></html>"
	for name, c := range map[string]struct {
		roundTripFunc roundTripFunc
		transient     bool
		says          string
	}{
		"slow down":       {always(503, s3Error("SlowDown")), true, "SlowDown"},
		"too many":        {always(429, ""), true, "429"},
		"bad gateway":     {always(502, html), true, "502"},
		"conflict":        {always(409, s3Error("ConditionalRequestConflict")), true, "409"},
		"slow request":    {always(400, s3Error("RequestTimeout")), true, "RequestTimeout"},
		"refused":         {fails(syscall.ECONNREFUSED), true, "cannot reach the endpoint"},
		"no such host":    {fails(&net.DNSError{IsNotFound: true}), true, "cannot reach the endpoint"},
		"page":            {always(200, html, "ETag", "1"), true, "not answer like"},
		"XHTML":           {always(200, `<?xml version="1.0"?>`+html, "ETag", "1"), true, "not answer like"},
		"part of a page":  {always(200, "Later", "ETag", "1", "Content-Type", "text/html"), true, "not answer like"},
		"JSON":            {always(200, `{"status":"maintenance"}`), true, "not answer like"},
		"error under 200": {always(200, s3Error("InternalError")), true, "InternalError"},

		"web server":  {always(404, html), false, "not answer like"},
		"no bucket":   {always(404, s3Error("NoSuchBucket")), false, "has no bucket"},
		"denied":      {always(403, s3Error("AccessDenied")), false, "refuses the credentials"},
		"expired":     {always(400, s3Error("ExpiredToken")), false, "refuses the credentials"},
		"clock":       {always(403, s3Error("RequestTimeTooSkewed")), false, "clocks"},
		"path style":  {always(403, s3Error("PathStyleDomainForbidden")), false, "--backup-virtual-host"},
		"redirect":    {always(301, s3Error("PermanentRedirect"), "Location", somewhere), false, "region"},
		"full":        {always(507, s3Error("XMinioStorageFull")), false, "StorageFull"},
		"locked":      {always(409, s3Error("ObjectLocked")), false, "ObjectLocked"},
		"certificate": {fails(&tls.CertificateVerificationError{Err: io.EOF}), false, "certificate"},
		"no TLS":      {fails(tls.RecordHeaderError{RecordHeader: [5]byte([]byte("HTTP/"))}), false, "HTTPS"},
	} {
		synctest.Test(t, func(t *testing.T) {
			for call, err := range everyCall(t.Context(), bucketOn(t, at(somewhere), c.roundTripFunc)) {
				if errors.Is(err, ErrUnavailable) != c.transient || !strings.Contains(fmt.Sprint(err), c.says) {
					t.Errorf("%s, %s: %v", name, call, err)
				}
			}
		})
	}
}

// A proxy that has lost its store says 404, too.
func TestOnlyTheStoreSaysThatAnObjectIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := always(200, "")
		b := bucketOn(t, at(somewhere), func(r *http.Request) (*http.Response, error) { return answer(r) })
		testkit.Must(t, b.Put(t.Context(), "f/1", nil, false))
		answer = always(404, "404 page not found")
		for call, err := range everyCall(t.Context(), b) {
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s: %v", call, err)
			}
		}
		answer = always(404, s3Error("NoSuchKey"))
		if got := everyCall(t.Context(), b); got["Get"] != ErrNotFound || got["Delete"] != nil || got["List"] == nil {
			t.Error(got)
		}
	})
}

func TestAnObjectMayBeginLikeAPage(t *testing.T) {
	const object = "<p>\xff\x00"
	got, err := bucketOn(t, at(somewhere), always(200, object, "ETag", "1")).Get(t.Context(), "f/1")
	if err != nil || string(got) != object {
		t.Errorf("%q, %v", got, err)
	}
}

func TestAListingIsWholeOrFails(t *testing.T) {
	const encoded = "<EncodingType>url</EncodingType><Contents><Key>a%2Fb%2Ff%2F2</Key></Contents>"
	for second, says := range map[string]string{
		listing(encoded): "[{1 false} {2 false}] <nil>",

		"<html><body/></html>":      "not answer like",
		"<ListAllMyBucketsResult/>": "not answer like",
		"<ListBucketResult>":        "not answer like",
		"":                          "not answer like",
		listing(firstPage):          "ends a listing early",

		listing("<IsTruncated>true</IsTruncated>"):       "ends a listing early",
		listing("<Contents><Key>other</Key></Contents>"): "check the endpoint",
	} {
		synctest.Test(t, func(t *testing.T) {
			b := bucketOn(t, at(somewhere), func(r *http.Request) (*http.Response, error) {
				if r.URL.Query().Get("continuation-token") == "n" {
					return reply(200, second)
				}
				return reply(200, listing(firstPage))
			})
			if got := fmt.Sprint(entriesOf(t.Context(), b)); !strings.Contains(got, says) {
				t.Errorf("%s: %s", second, got)
			}
		})
	}
}

func TestArchivedObjects(t *testing.T) {
	for _, c := range []struct {
		endpoint, class string
		archived        bool
	}{
		{somewhere, "GLACIER", true},
		{somewhere, "DEEP_ARCHIVE", true},
		{somewhere, "Archive", true},
		{somewhere, "GLACIER_IR", false},
		{somewhere, "STANDARD_IA", false},
		{"https://storage.googleapis.com", "ARCHIVE", false},
	} {
		page := listing("<Contents><Key>a/b/f/1</Key><StorageClass>" + c.class + "</StorageClass></Contents>")
		got, err := entriesOf(t.Context(), bucketOn(t, at(c.endpoint), always(200, page)))
		if err != nil || !slices.Equal(got, []Entry{{"1", c.archived}}) {
			t.Errorf("%v: %v, %v", c, got, err)
		}
	}
	_, err := bucketOn(t, at(somewhere), always(403, s3Error("InvalidObjectState"))).Get(t.Context(), "f/1")
	mustSay(t, err, "thaw it")
	if !errors.Is(err, ErrArchived) || errors.Is(err, ErrUnavailable) {
		t.Error(err)
	}
}

// slowBody delivers so many bytes in a second.
type slowBody struct {
	ctx   context.Context
	from  io.Reader
	speed int
}

func (l slowBody) Read(p []byte) (int, error) {
	select {
	case <-time.After(time.Second):
		return l.from.Read(p[:min(len(p), l.speed)])
	case <-l.ctx.Done():
		return 0, l.ctx.Err()
	}
}

// atSpeed is a store whose every answer is long, and takes as long as that speed needs.
func atSpeed(speed int) roundTripFunc {
	return func(r *http.Request) (*http.Response, error) {
		response, _ := reply(200, "", "ETag", "1")
		body := strings.NewReader(listing(strings.Repeat(" ", 1<<20)))
		response.Body = io.NopCloser(slowBody{r.Context(), body, speed})
		if r.Body == nil {
			return response, nil
		}
		_, err := io.ReadAll(slowBody{r.Context(), r.Body, speed})
		return response, err
	}
}

func TestCallsAreLimitedByTheirProgress(t *testing.T) {
	silent := func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	for name, w := range map[string]roundTripFunc{
		"no answer": silent, "stalled body": atSpeed(0), "trickle": atSpeed(10),
	} {
		synctest.Test(t, func(t *testing.T) {
			b, start := bucketOn(t, at(somewhere), w), time.Now()
			for call, err := range everyCall(t.Context(), b) {
				if !errors.Is(err, ErrUnavailable) {
					t.Errorf("%s, %s: %v", name, call, err)
				}
			}
			if took := time.Since(start); took > 5*stallMax {
				t.Errorf("%s: four calls took %v", name, took)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for call, err := range everyCall(ctx, b) {
				if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrUnavailable) {
					t.Errorf("%s, %s with a deadline: %v", name, call, err)
				}
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		b := bucketOn(t, at(somewhere), atSpeed(2<<10))
		for _, err := range everyCall(t.Context(), b) {
			testkit.Must(t, err)
		}
		testkit.Must(t, b.Put(t.Context(), "f/1", make([]byte, 2<<20), false))
	})
}

func TestAPutIsRepeatedWithTheSameBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []string
		b := bucketOn(t, at(somewhere), func(r *http.Request) (*http.Response, error) {
			body, _ := io.ReadAll(r.Body)
			if sent = append(sent, r.Header.Get("If-None-Match")+string(body)); len(sent) == 1 {
				return nil, io.ErrUnexpectedEOF
			}
			return reply(412, s3Error("PreconditionFailed"))
		})
		if err := b.Put(t.Context(), "f/1", []byte("x"), true); err != ErrExists || fmt.Sprint(sent) != "[*x *x]" {
			t.Error(sent, err)
		}
	})
}

// Such a store then looks like one that ignores the condition, which the caller finds out.
func TestAStoreThatRefusesConditionsGetsNone(t *testing.T) {
	for _, status := range []int{501, 400} {
		requests := 0
		b := bucketOn(t, at(somewhere), func(r *http.Request) (*http.Response, error) {
			requests++
			if r.Header.Get("If-None-Match") != "" {
				return reply(status, s3Error("NotImplemented"))
			}
			return reply(200, "")
		})
		for range 2 {
			testkit.Must(t, b.Put(t.Context(), "f/1", []byte("x"), true))
		}
		if requests != 3 {
			t.Errorf("status %d: %d requests", status, requests)
		}
	}
}

func TestRequestsGoWhereTheSettingsSay(t *testing.T) {
	const private = "bucket.vpce-1a2b.s3.eu-west-1.vpce.amazonaws.com"
	for _, c := range []struct {
		endpoint, region string
		virtual          bool
		url, signedFor   string
	}{
		{"", "eu-west-1", false, "https://logs.s3.eu-west-1.amazonaws.com", ""},
		{"", "xx-new-1", false, "https://logs.s3.xx-new-1.amazonaws.com", ""},
		{"", "cn-north-1", false, "https://logs.s3.cn-north-1.amazonaws.com.cn", ""},
		{"https://s3.eu-west-1.amazonaws.com", "", false, "https://logs.s3.eu-west-1.amazonaws.com", "eu-west-1"},
		{"https://s3.amazonaws.com", "eu-west-1", false, "https://logs.s3.eu-west-1.amazonaws.com", ""},
		{"https://s3.amazonaws.com", "", false, "https://logs.s3.amazonaws.com", "us-east-1"},
		{
			"https://s3.dualstack.eu-west-1.amazonaws.com", "", false,
			"https://logs.s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1",
		},
		{"https://" + private, "", false, "https://logs." + private, "eu-west-1"},
		{"https://s3.test:443/", "auto", false, "https://s3.test/logs", ""},
		{"http://[::1]:9000", "", false, "http://[::1]:9000/logs", "us-east-1"},
		{"https://s3.test:9000", "r", true, "https://logs.s3.test:9000", ""},
		{"https://s3.test/storage/v1/s3/", "r", false, "https://s3.test/storage/v1/s3/logs", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := at(c.endpoint)
			l.Region, l.VirtualHost = c.region, c.virtual
			b := bucketOn(t, l, func(r *http.Request) (*http.Response, error) {
				// The store has only what has arrived to check the signature with.
				arrived := httptest.NewRequest(r.Method, r.URL.String(), nil)
				arrived.Header = r.Header.Clone()
				signed := signer.SignV4(*arrived, l.AccessKey, l.SecretKey, "", cmp.Or(c.signedFor, c.region))
				got, want := r.Header.Get("Authorization"), signed.Header.Get("Authorization")
				if r.URL.String() != c.url+"/a/b/f/1%2B%20" || got != want {
					t.Errorf("%v: %s with %s", c, r.URL, got)
				}
				return reply(204, "")
			})
			testkit.Must(t, b.Delete(t.Context(), "f/1+ "))
		})
	}
}

// Go reads the variable only once, and on macOS not at all.
func TestTheAuthoritiesInSSLCertFileAreTrusted(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	_, _ = x509.SystemCertPool()
	file := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	testkit.Must(t, os.WriteFile(file, text, 0o600))
	t.Setenv("SSL_CERT_FILE", file)
	s, err := Open(aof.OS(), at(server.URL))
	testkit.Must(t, err)
	testkit.Must(t, s.Put(t.Context(), "f/1", []byte("x"), false))
}
