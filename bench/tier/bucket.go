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
	reads, sent atomic.Int64 // requests for files, and their bytes
	line        line

	mu      sync.Mutex
	objects map[string][]byte
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/"+proc.S3Bucket), "/")
	body := make([]byte, max(r.ContentLength, 0))
	if _, err := io.ReadFull(r.Body, body); err != nil {
		return
	}
	isFile := strings.HasSuffix(key, ".parquet") // and no claim
	if r.Method == http.MethodGet && isFile {
		b.reads.Add(1)
	}
	b.frozen.RLock()
	latency := time.Duration(b.latency.Load())
	b.frozen.RUnlock()
	time.Sleep(latency)
	if data := b.answer(w, r, key, body); data != nil {
		w.Header().Set("ETag", `"0"`)
		if isFile {
			w = countingWriter{w, b}
		}
		http.ServeContent(w, r, key, time.Time{}, bytes.NewReader(data))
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

// files counts the Parquet files.
func (b *bucket) files() (files, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, data := range b.objects {
		if strings.HasSuffix(key, ".parquet") {
			files, bytes = files+1, bytes+len(data)
		}
	}
	return files, bytes
}

// line is shared evenly by all downloads.
type line struct {
	mu     sync.Mutex
	mbit   float64 // a second; 0: no limit
	freeAt time.Time
}

func (l *line) limit(mbit float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mbit = mbit
}

func (l *line) carry(bytes int) {
	const oversleep = 20 * time.Millisecond // is made up for
	l.mu.Lock()
	if l.mbit > 0 {
		if earliest := time.Now().Add(-oversleep); l.freeAt.Before(earliest) {
			l.freeAt = earliest
		}
		l.freeAt = l.freeAt.Add(time.Duration(float64(bytes) * 8e3 / l.mbit))
	}
	due := l.freeAt
	l.mu.Unlock()
	time.Sleep(time.Until(due))
}

type countingWriter struct {
	http.ResponseWriter
	*bucket
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.line.carry(len(p))
	w.sent.Add(int64(len(p)))
	return w.ResponseWriter.Write(p)
}
