package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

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
	s, err := Open(l)
	testkit.Must(t, err)
	return s
}

func mustSay(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "backup")
	s := mustOpen(t, Location{URL: dir})
	mustSay(t, s.Put(t.Context(), "f/1", []byte("x"), false), "must exist")
	mustSay(t, s.List(t.Context(), "f", "", nil), "must exist")
	testkit.Must(t, os.Mkdir(dir, 0o755))
	keepsTheContract(t, s)
}

func TestBucketOnMinIO(t *testing.T) {
	testkit.Slow(t)
	l := at(proc.RunS3(t))
	keepsTheContract(t, mustOpen(t, l))
	wrongKey, wrongBucket := l, l
	wrongKey.SecretKey, wrongBucket.URL = "wrong", "s3://missing"
	for want, l := range map[string]Location{"refuses the credentials": wrongKey, "no bucket missing": wrongBucket} {
		mustSay(t, mustOpen(t, l).Put(t.Context(), "f/1", []byte("x"), false), want)
		mustSay(t, mustOpen(t, l).List(t.Context(), "f", "", nil), want)
	}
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
}

func TestAWrongEndpointIsNamed(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	mustSay(t, mustOpen(t, at(web.URL)).Put(t.Context(), "f/1", []byte("x"), false), web.URL)
	web.Close()
	mustSay(t, mustOpen(t, at(web.URL)).Put(t.Context(), "f/1", []byte("x"), false), "cannot reach the endpoint")
}

// Such a store then looks like one that ignores the condition, which the caller finds out.
func TestAStoreThatRefusesConditionsGetsNone(t *testing.T) {
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") != "" {
			w.WriteHeader(http.StatusNotImplemented)
		}
	}))
	defer s3.Close()
	testkit.Must(t, mustOpen(t, at(s3.URL)).Put(t.Context(), "f/1", []byte("x"), true))
}

// This test only looks at settings. It must never make a request, which would leave the machine.
func TestSettings(t *testing.T) {
	l := at("")
	_, err := Open(l)
	mustSay(t, err, "needs --backup-endpoint")
	l.Region = "eu-west-1"
	if got := mustOpen(t, l).(*bucket).endpoint; got != "https://s3.eu-west-1.amazonaws.com" {
		t.Error(got)
	}
	for _, l.InstanceRole = range []bool{false, true} {
		keys, err := credentialsOf(l)
		if _, asks := keys.(*credentials.IAM); err != nil || asks != l.InstanceRole {
			t.Errorf("instance role %t: %T, %v", l.InstanceRole, keys, err)
		}
	}
	for want, l := range map[string]Location{
		"needs AWS_ACCESS_KEY_ID": {URL: "s3://logs", Endpoint: "http://127.0.0.1:1"},
		"as http[s]://HOST":       at("127.0.0.1:1"),
		"neither s3://":           {URL: "gs://logs"},
		"s3://: ":                 {URL: "s3://"},
	} {
		_, err := Open(l)
		mustSay(t, err, want)
	}
}
