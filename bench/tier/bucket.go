package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit/proc"
)

// bucket is as much of S3 as tiering uses, in memory, so that a distant store takes almost nothing from the cores.
type bucket struct {
	latency     atomic.Int64 // of each request, as a time.Duration
	frozen      sync.RWMutex // while it is locked, requests wait
	reads, sent atomic.Int64 // requests for objects, and their bytes

	mu      sync.Mutex
	objects map[string][]byte
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/"+proc.S3Bucket), "/")
	body := make([]byte, max(r.ContentLength, 0))
	if _, err := io.ReadFull(r.Body, body); err != nil {
		return
	}
	if r.Method == http.MethodGet && key != "" {
		b.reads.Add(1)
	}
	b.frozen.RLock()
	latency := time.Duration(b.latency.Load())
	b.frozen.RUnlock()
	time.Sleep(latency)
	if data := b.answer(w, r, key, body); data != nil {
		http.ServeContent(countingWriter{w, &b.sent}, r, key, time.Time{}, bytes.NewReader(data))
	}
}

// answer leaves it to its caller to send an object.
func (b *bucket) answer(w http.ResponseWriter, r *http.Request, key string, body []byte) (object []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	object = b.objects[key]
	switch {
	case r.Method == http.MethodPut && object != nil && r.Header.Get("If-None-Match") != "":
		w.WriteHeader(http.StatusPreconditionFailed)
	case r.Method == http.MethodPut:
		b.objects[key] = body
	case r.Method == http.MethodDelete:
		delete(b.objects, key)
	case key == "":
		fmt.Fprint(w, "<ListBucketResult><IsTruncated>false</IsTruncated>")
		for _, key := range slices.Sorted(maps.Keys(b.objects)) {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(b.objects[key]))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case object == nil:
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, "<Error><Code>NoSuchKey</Code></Error>")
	default:
		return object
	}
	return nil
}

type countingWriter struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.bytes.Add(int64(len(p)))
	return w.ResponseWriter.Write(p)
}
