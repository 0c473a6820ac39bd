package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"

	"ayder/aof"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func at(endpoint string) Location {
	return Location{
		URL: "s3://" + proc.S3Bucket + "/a/b", Endpoint: endpoint, AccessKey: proc.S3Key, SecretKey: proc.S3Secret,
	}
}

func mustOpen(t *testing.T, l Location) Store {
	t.Helper()
	s, err := Open(aof.OS(), l)
	testkit.Must(t, err)
	return s
}

func mustSay(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestBucketOnRealS3(t *testing.T) {
	testkit.Slow(t)
	proc.OnEachS3(t, func(t *testing.T, endpoint string) {
		l := at(endpoint)
		l.URL += "/größe +&=%41"
		keepsTheContract(t, mustOpen(t, l))
		wrongKey, wrongBucket := l, l
		wrongKey.SecretKey, wrongBucket.URL = "wrong", "s3://missing"
		for _, err := range everyCall(t.Context(), mustOpen(t, wrongKey)) {
			mustSay(t, err, "refuses the credentials")
		}
		mustSay(t, mustOpen(t, wrongBucket).List(t.Context(), "f", "", nil), "no bucket missing")
		_, err := mustOpen(t, wrongBucket).Get(t.Context(), "f/1")
		mustSay(t, err, "no bucket missing")

		// The same server, with pages of one object.
		transport := newTransport()
		b := bucketOn(t, l, func(r *http.Request) (*http.Response, error) {
			r.URL.RawQuery += "&max-keys=1"
			return transport.RoundTrip(signer.SignV4(*r, l.AccessKey, l.SecretKey, "", "us-east-1"))
		})
		if got, err := entriesOf(t.Context(), b); err != nil || fmt.Sprint(got) != "[{1 false} {2 false} {4 false}]" {
			t.Error(got, err)
		}
	})
}

func keepsTheContract(t *testing.T, s Store) {
	ctx := t.Context()
	var racers sync.WaitGroup
	var winners, winner atomic.Int32
	for i := range int32(8) {
		racers.Go(func() {
			if err := s.Put(ctx, "f/2", fmt.Append(nil, i), true); err == nil {
				winners.Add(1)
				winner.Store(i)
			} else if !errors.Is(err, ErrExists) {
				t.Error(err)
			}
		})
	}
	racers.Wait()
	if b, err := s.Get(ctx, "f/2"); err != nil || winners.Load() != 1 || string(b) != fmt.Sprint(winner.Load()) {
		t.Errorf("%d winners, %q, %v", winners.Load(), b, err)
	}
	for _, name := range []string{"f/1", "f/2", "f/3", "f/4", "ff/5"} {
		testkit.Must(t, s.Put(ctx, name, []byte(name), false))
	}
	testkit.Must(t, errors.Join(s.Delete(ctx, "f/3"), s.Delete(ctx, "f/3")))
	if _, err := s.Get(ctx, "f/3"); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	var names []string
	for _, folder := range []string{"f", "none"} {
		testkit.Must(t, s.List(ctx, folder, "1", func(e Entry) error {
			names = append(names, e.Name)
			return nil
		}))
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{"2", "4"}) {
		t.Error(names)
	}
	readsRanges(t, s)
	walksNestedFolders(t, s)
}

func TestAWrongEndpointIsNamed(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	mustSay(t, mustOpen(t, at(web.URL)).Put(t.Context(), "f/1", []byte("x"), false), web.URL)
	web.Close()
	mustSay(t, mustOpen(t, at(web.URL)).Put(t.Context(), "f/1", []byte("x"), false), "cannot reach the endpoint")
}

// This test only looks at settings. It must never make a request, which would leave the machine.
func TestSettings(t *testing.T) {
	with := func(change func(*Location)) Location {
		l := at("http://127.0.0.1:1")
		change(&l)
		return l
	}
	for _, asked := range []bool{false, true} {
		keys := mustOpen(t, with(func(l *Location) { l.InstanceRole = asked })).(*bucket).keys
		if _, asks := keys.(role); asks != asked {
			t.Errorf("instance role %t: %T", asked, keys)
		}
	}
	for want, l := range map[string]Location{
		"needs --backup-endpoint":  at(""),
		"needs AWS_ACCESS_KEY_ID":  {URL: "s3://logs", Endpoint: "http://127.0.0.1:1"},
		"as http[s]://HOST":        at("127.0.0.1:1"),
		"[/PATH]":                  at("http://127.0.0.1:1/?a=b"),
		"neither s3://":            {URL: "gs://logs"},
		"s3://: ":                  {URL: "s3://"},
		"not the name of a region": {URL: "s3://logs", Region: "EU (Ireland)"},
		"with a host name":         with(func(l *Location) { l.VirtualHost = true }),
		"goes with neither":        with(func(l *Location) { l.CredentialsFile = "keys" }),
		"has a line break":         with(func(l *Location) { l.SessionToken = "a\nb" }),
	} {
		_, err := Open(aof.OS(), l)
		mustSay(t, err, want)
	}
}
