package parquetfile

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// shopEvent is like those of bench/goclients/shapes, of about 590 bytes.
func shopEvent(r *rand.Rand, n int) []byte {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	return fmt.Appendf(nil, `{"due":"%d","event_id":"%016x%016x","type":%q,`+
		`"occurred_at":"2027-01-02T08:%02d:%02d.%03dZ","user":{"id":%d,"country":%q,"plan":%q},"session_id":"%016x",`+
		`"page":{"url":"https://shop.example.com/%s/item-%d","referrer":%q},"context":{"user_agent":"Mozilla/5.0 (%s) `+
		`AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Safari/537.36","locale":%q,"app_version":"4.%d.%d"},`+
		`"properties":{"sku":"SKU-%06d","quantity":%d,"price_cents":%d,"currency":%q,"in_stock":true}}`,
		1e15+n*50_000, r.Uint64(), r.Uint64(), pick("product_viewed", "cart_updated", "checkout_started", "order_paid"),
		r.IntN(60), r.IntN(60), r.IntN(1000), r.IntN(1e7), pick("DE", "US", "FR", "BR", "JP"),
		pick("free", "plus", "business"), r.Uint64(), pick("shoes", "garden", "books", "kitchen"), r.IntN(1e5),
		pick("https://search.example.org/", "https://mail.example.net/inbox", ""),
		pick("Windows NT 10.0; Win64; x64", "X11; Linux x86_64", "Linux; Android 15"), 140+r.IntN(16),
		pick("de-DE", "en-US", "pt-BR"), r.IntN(9), r.IntN(4), r.IntN(1e6), 1+r.IntN(4), r.IntN(30000),
		pick("EUR", "USD"))
}

func randomBytes(r *rand.Rand, _ int) (b []byte) {
	for range 74 {
		b = le.AppendUint64(b, r.Uint64())
	}
	return b
}

// messagesOf returns about so many bytes of values, in frames of twenty messages.
func messagesOf(value func(*rand.Rand, int) []byte, bytes int) (all []message, valueBytes int) {
	r := rand.New(rand.NewPCG(1, 2))
	for n := 0; valueBytes < bytes; n++ {
		ms := someMs + uint64(n/20)
		all = append(all, message{0, uint64(n), ms, record.Record{TimeMs: ms, Value: value(r, n)}})
		valueBytes += len(all[n].Value)
	}
	return all, valueBytes
}

func allocations(work func()) (count, bytes int) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return int(after.Mallocs - before.Mallocs), int(after.TotalAlloc - before.TotalAlloc)
}

func TestCostsFollowRowGroupsAndNotMessages(t *testing.T) {
	if testkit.Race {
		t.Skip("the race detector empties pools at random")
	} else if !testkit.OwnProcess(t) {
		return
	}
	debug.SetGCPercent(-1) // a collection empties the pools
	runtime.GOMAXPROCS(1)  // and each processor has its own
	goroutines := runtime.NumGoroutine()
	l := Limits{GroupBytes: 1 << 20, FileBytes: 8 << 20}
	messages, _ := messagesOf(randomBytes, l.FileBytes)
	var file []byte
	write := func() { file = encode(t, l, messages) }
	_, first := allocations(write)
	count, bytes := allocations(write)
	t.Logf("writing %d bytes: %d at first, then %d in %d allocations", len(file), first, bytes, count)
	if first > len(file)+10*l.GroupBytes || bytes > len(file)+2*l.GroupBytes || count > 500 {
		t.Error("writing allocates too much")
	}

	f, err := ReadFooter(testName, file, int64(len(file)))
	testkit.Must(t, err)
	g := f.Groups[0]
	read := func() {
		_, err := f.Sections(0, file[g.Start:g.Start+g.Size], testTopic)
		testkit.Must(t, err)
	}
	_, first = allocations(read)
	count, bytes = allocations(read)
	t.Logf("reading %d bytes: %d at first, then %d in %d allocations", g.PlainBytes, first, bytes, count)
	if first > 2*g.PlainBytes || bytes > g.PlainBytes*11/10 || count > 10 {
		t.Error("reading allocates too much")
	}
	if n := runtime.NumGoroutine(); n > goroutines {
		t.Errorf("%d goroutines have become %d", goroutines, n)
	}
}

// A full file of JSON has about 60 row groups.
func TestAUsualFooterIsSmall(t *testing.T) {
	const groups = 70
	messages, _ := messagesOf(shopEvent, groups*6000)
	w := NewWriter(testName, Limits{})
	for i, m := range messages {
		testkit.Must(t, w.Add(uint32(i*groups/len(messages)), 1e12+m.offset, m.frameMs, &m.Record))
	}
	estimate := w.Size()
	file, err := w.Close()
	testkit.Must(t, err)
	if estimate < len(file)*9/10 || estimate > len(file)*11/10 {
		t.Errorf("Size was %d for a file of %d", estimate, len(file))
	}
	f, err := ReadFooter(testName, file[len(file)-TailBytes:], int64(len(file)))
	testkit.Must(t, err)
	t.Logf("%d bytes in the file, %d in memory", le.Uint32(file[len(file)-8:]), f.MemoryBytes())
	if len(f.Groups) != groups || f.MemoryBytes() < groups*72 || f.MemoryBytes() > groups*80 {
		t.Errorf("%d row groups hold %d bytes", len(f.Groups), f.MemoryBytes())
	}
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	testkit.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkFile(b *testing.B) {
	for name, value := range map[string]func(*rand.Rand, int) []byte{"json": shopEvent, "random": randomBytes} {
		messages, valueBytes := messagesOf(value, 32<<20)
		l := Limits{FileBytes: 32 << 20}
		file := encode(b, l, messages)
		measure := func(work func()) func(*testing.B) {
			return func(b *testing.B) {
				b.ReportAllocs()
				start := cpuTime(b)
				for b.Loop() {
					work()
				}
				b.ReportMetric(float64(b.N*valueBytes)/1e6/(cpuTime(b)-start).Seconds(), "MB/CPU-s")
				b.ReportMetric(float64(len(file))/float64(valueBytes), "file/values")
			}
		}
		b.Run(name+"/write", measure(func() { encode(b, l, messages) }))
		b.Run(name+"/read", measure(func() {
			_, err := Read(testName, file, testTopic, func(record.Section) error { return nil })
			testkit.Must(b, err)
		}))
	}
}
