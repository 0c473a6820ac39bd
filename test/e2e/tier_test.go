package e2e

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/tier/parquetfile"
)

// Tiered topics on real servers: a store that hangs, and what a restore or a repair does to the files.

const uploadSoon = `{"upload_ms":1000}`

// tierStatus is the response to GET /broker/topics/{topic}/tier.
type tierStatus struct {
	State, Reason, Location string
	EvictionHeld            string `json:"eviction_held"`
	Files, Bytes            int
	LagMessages             int `json:"lag_messages"`
	LagMs                   int `json:"lag_ms"`
	SkippedMessages         int `json:"skipped_messages"`
	MissingFiles            int `json:"missing_files"`
	UnknownFiles            int `json:"unknown_files"`
	LocalLimit              int `json:"local_bytes"`
	LocalBytes              int `json:"local_size_bytes"`
}

func (s tierStatus) caughtUp() bool { return s.State == "running" && s.LagMessages == 0 }

// awaitTier waits until a topic's status is as wanted, and returns it.
func awaitTier(t *testing.T, addr, topic string, wanted func(tierStatus) bool) (status tierStatus) {
	t.Helper()
	var r testkit.Response
	var err error
	if !testkit.Within(testkit.HangGuard, func() bool {
		r, err = testkit.Ask(addr, "GET", "/broker/topics/"+topic+"/tier", nil)
		status = tierStatus{}
		return testkit.Succeeded(r, err) == nil && r.JSON(&status) == nil && wanted(status)
	}) {
		t.Fatalf("the status stays %s, %v", &r, err)
	}
	return status
}

// tierFiles reads all files of a directory store, by their names in it.
func tierFiles(t *testing.T, store string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := fs.Glob(os.DirFS(store), "*/*/day=*/*.parquet")
	testkit.Must(t, err)
	for _, name := range names {
		files[name] = string(mustRead(t, filepath.Join(store, name)))
	}
	return files
}

// eachTiered visits the messages of a topic in a directory store, by the files' names.
func eachTiered(t *testing.T, store, topic string, visit func(offset uint64, value []byte)) {
	t.Helper()
	names, err := fs.Glob(os.DirFS(store), topic+"/*/day=*/*.parquet")
	testkit.Must(t, err)
	for _, name := range names {
		_, err := parquetfile.Read(name, mustRead(t, filepath.Join(store, name)), 1, func(s record.Section) error {
			records := s.Records()
			for offset, m := s.Base, (record.Record{}); records.Read(&m); offset++ {
				visit(offset, m.Value)
			}
			return records.Err()
		})
		testkit.Must(t, err)
	}
}

// tieredWords is a server whose topic t, of the words that repairTest.put writes, goes to a directory.
type tieredWords struct {
	repairTest
	store string
}

func newTieredWords(t *testing.T, o proc.Options) tieredWords {
	t.Helper()
	store := t.TempDir()
	o.Args = append(o.Args, "--tier-to", store)
	w := tieredWords{repairTest{onServer(t, proc.Run(t, o))}, store}
	w.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	w.must("PUT", "/broker/topics/t/tier", uploadSoon)
	return w
}

func (w tieredWords) await(wanted func(tierStatus) bool) tierStatus {
	w.Helper()
	return awaitTier(w.T, w.server.Addr, "t", wanted)
}

func (w tieredWords) upload(words string) {
	w.Helper()
	w.put(words)
	w.await(tierStatus.caughtUp)
}

// filesHave wants these offsets and words in the store, as a SQL engine would find them.
func (w tieredWords) filesHave(want string) {
	w.Helper()
	var got []string
	eachTiered(w.T, w.store, "t", func(offset uint64, value []byte) {
		got = append(got, fmt.Sprint(offset, strings.Split(string(value), `"`)[3]))
	})
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		w.Fatalf("the files have %v, want %s", got, want)
	}
}

// staysPaused shows that no file changes, not even for a new topic whose upload is overdue.
func (w tieredWords) staysPaused(files map[string]string) {
	w.Helper()
	w.must("POST", "/broker/topics", `{"name":"new","partitions":1}`)
	w.must("PUT", "/broker/topics/new/tier", uploadSoon)
	w.c.MustProduce(w.T, "new", 0, []byte("x"))
	awaitTier(w.T, w.server.Addr, "new", func(s tierStatus) bool { return s.State == "paused" && s.LagMs > 2500 })
	w.await(func(s tierStatus) bool { return s.State == "paused" })
	now := tierFiles(w.T, w.store)
	if !maps.Equal(now, files) {
		w.Fatalf("the files %v have become %v", slices.Sorted(maps.Keys(files)), slices.Sorted(maps.Keys(now)))
	}
	if r := w.must("GET", "/admin/problems", ""); !strings.Contains(string(r.Body), "--resume") {
		w.Errorf("no problem says how to go on: %s", r.Body)
	}
}

func (w tieredWords) command(flag string) string {
	w.Helper()
	return clitest.Must(w.T, w.server.Addr, "", "topic", "tier", "t", flag)
}

// The original has uploaded offsets that the restored server gives to other messages.
func TestARestoredServerTiersAfterResumeAndPrune(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		w := newTieredWords(t, o)
		w.upload("a b")
		w.backup()
		kept := tierFiles(t, w.store)
		w.upload("c d")
		testkit.Must(t, w.server.Kill())
		files := tierFiles(t, w.store)
		notOurs := filepath.Join(w.store, filepath.Dir(slices.Min(slices.Collect(maps.Keys(files)))), "notes.txt")
		testkit.Must(t, os.WriteFile(notOurs, nil, 0o600))

		w.server.Dir = w.restore()
		w.start()
		w.put("x")
		w.staysPaused(files)
		w.command("--resume")
		undone := len(files) - len(kept)
		w.await(func(s tierStatus) bool { return s.caughtUp() && s.UnknownFiles == undone })
		w.filesHave("0a 1b 2c 2x 3d")

		pruned := w.command("--prune")
		for name := range files {
			if _, keeps := kept[name]; keeps == strings.Contains(pruned, filepath.Base(name)) {
				t.Errorf("%s is to be kept: %v, but prune says:\n%s", name, keeps, pruned)
			}
		}
		w.await(func(s tierStatus) bool { return s.UnknownFiles == 0 })
		w.upload("y")
		w.filesHave("0a 1b 2x 3y")
		mustRead(t, notOurs)
		w.stopped()
		testkit.Must(t, w.server.CheckData())
	})
}

// The cut takes one message that is uploaded, which stays in its file, and one that is not.
func TestTieringGoesOnAfterACut(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	w := newTieredWords(t, proc.Options{})
	w.upload("a b c")
	w.must("PUT", "/broker/topics/t/tier", `{"upload_ms":86400000}`)
	w.put("d e f")
	testkit.Must(t, w.server.Kill())
	files := tierFiles(t, w.store)
	w.rot("b e")
	w.repair(0, "lost: topic t partition 0 offsets 4 to 4", "--cut")
	w.start()
	w.must("PUT", "/broker/topics/t/tier", uploadSoon)
	w.staysPaused(files)
	w.command("--resume")
	w.upload("g")
	w.filesHave("0a 1b 2c 3d 5f 6g")
	w.stopped()
	testkit.Must(t, w.server.CheckData())
}

// The store keeps claims, takes a file, and never responds. The stop's timeout is far beyond the test's.
func TestAFrozenStoreHoldsUpNoWriteAndNoStop(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		var puts, givenUp atomic.Int64
		var claims sync.Map
		s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, ".parquet") {
				serveClaims(&claims, w, r)
				return
			}
			_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
			puts.Add(1)
			<-r.Context().Done()
			givenUp.Add(1)
		}))
		t.Cleanup(s3.Close)
		o.Env, o.Args = proc.S3Env(s3.URL), []string{"--tier-to", "s3://logs", "--shutdown-timeout", "10m"}
		testkit.Retry(t, func() error { // on a machine that stalls, the request's own timeout may come first
			s := proc.Run(t, o)
			c := s.Connect(t)
			before := puts.Load()
			c.MustProduce(t, "t", 0, []byte("first"))
			c.MustDo(t, "PUT", "/broker/topics/t/tier", uploadSoon)
			testkit.Eventually(t, "an upload hangs", func() bool { return puts.Load() > before })
			for i := range 12 { // across segments
				c.MustProduce(t, "t", 0, testkit.Counted(i, 900_000))
				c.MustFind(t, "t", 0, uint64(1+i), testkit.Counted(i, 900_000))
			}
			awaitTier(t, s.Addr, "t", func(s tierStatus) bool { return s.LagMessages == 13 })
			for _, path := range []string{"/metrics", "/admin/problems", "/broker/tiers"} {
				c.MustDo(t, "GET", path, "")
			}
			c.MustDo(t, "PUT", "/broker/topics/t/tier", `{"upload_ms":2000}`)
			c.Close()
			waited := givenUp.Load() > before
			testkit.Must(t, s.Stop())
			testkit.Eventually(t, "all requests end", func() bool { return givenUp.Load() == puts.Load() })
			if waited || strings.Contains(s.Log(), "no answer in time") {
				return fmt.Errorf("the upload has ended first:\n%s", s.Log())
			}
			return nil
		})
	})
}

// serveClaims is a bucket that never deletes.
func serveClaims(claims *sync.Map, w http.ResponseWriter, r *http.Request) {
	key, answer := strings.TrimPrefix(r.URL.Path, "/"+proc.S3Bucket+"/"), ""
	w.Header().Set("ETag", `"0"`)
	switch claim, found := claims.Load(key); {
	case r.Method == http.MethodPut:
		body, _ := io.ReadAll(r.Body)
		claims.Store(key, string(body))
	case key == "":
		for name := range claims.Range {
			if strings.HasPrefix(name.(string), r.URL.Query().Get("prefix")) {
				answer += fmt.Sprintf("<Contents><Key>%s</Key></Contents>", name)
			}
		}
		answer = "<ListBucketResult>" + answer + "</ListBucketResult>"
	case found:
		answer = claim.(string)
	default:
		w.WriteHeader(http.StatusNotFound)
		answer = "<Error><Code>NoSuchKey</Code></Error>"
	}
	_, _ = io.WriteString(w, answer)
}
