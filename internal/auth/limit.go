package auth

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ayder/internal/units"
)

// Limit bounds what the bearer of a token may do. Its settings never change; it may be used by any goroutine.
type Limit struct {
	requests, bytes, daily rate
	text                   string // as they are configured
	state                  *buckets
}

// rate is a bucket's settings; the zero value is without bound.
type rate struct {
	perPeriod uint64
	period    time.Duration
	burstNs   int64 // how long an empty bucket takes to fill
}

// buckets holds the time at which each bucket will be full, in nanoseconds of a monotonic clock. It survives a reload
// of the tokens.
//
// Each bucket refills steadily and holds one burst. It is stored as one number, the time at which it will be full again
// (the "theoretical arrival time" of ITU-T I.371's generic cell rate algorithm), and taking from it moves that time
// forward. So a bucket is one atomic word shared by all loops, taking is a load and a compare-and-swap, there is no
// timer, and an unused bucket costs nothing. A body is admitted as long as its bucket is not empty, and may leave it in
// debt, so that a body larger than a burst can still pass. Rejected: a bucket per loop, because a token's connections
// are not spread evenly.
type buckets struct{ requests, bytes, daily, upkeep atomic.Int64 }

// Take takes one request with a body of size bytes at the moment now, nanoseconds of a monotonic clock that never
// stands at 0, and returns 0; or it takes nothing and returns how long it will be until a request is let in again. A
// request without a body does not wait for the bytes that others have used. Take does not allocate.
func (m *Limit) Take(now int64, size int) (wait time.Duration) {
	if m == nil {
		return 0
	}
	wait = m.daily.wait(&m.state.daily, now)
	if size > 0 {
		wait = max(wait, m.bytes.wait(&m.state.bytes, now))
	}
	if wait > 0 {
		return wait
	}
	if wait := m.requests.takeOne(&m.state.requests, now); wait > 0 {
		return wait
	}
	m.bytes.charge(&m.state.bytes, now, uint64(size))
	m.daily.charge(&m.state.daily, now, 1)
	return 0
}

// Charge takes the bytes by which a body has grown since Take let it in, because it was decompressed.
func (m *Limit) Charge(now int64, grown int) {
	if m != nil && grown > 0 {
		m.bytes.charge(&m.state.bytes, now, uint64(grown))
	}
}

// Refund returns some of the bytes that a body has just been charged.
func (m *Limit) Refund(size int) {
	if m != nil && m.bytes.perPeriod != 0 {
		m.state.bytes.Add(-m.bytes.cost(uint64(size)))
	}
}

// upkeep is what every token may use besides its limits, in requests of up to upkeepUnitBytes.
var upkeep = rate{perPeriod: upkeepPerSecond, period: time.Second, burstNs: int64(upkeepBurst)}

// TakeUpkeep is Take for a request that keeps a membership or a lease alive. Those have an allowance of their own, or a
// service that writes too fast would lose its partitions too. Beyond it they count like any other.
func (m *Limit) TakeUpkeep(now int64, size int) (wait time.Duration) {
	if m == nil || upkeep.wait(&m.state.upkeep, now) > 0 {
		return m.Take(now, size)
	}
	upkeep.charge(&m.state.upkeep, now, uint64(1+size/upkeepUnitBytes))
	return 0
}

// cost is how long n units take to come in again.
func (r *rate) cost(n uint64) int64 {
	whole, rest := n/r.perPeriod, n%r.perPeriod
	return int64(whole)*int64(r.period) + int64(float64(rest)/float64(r.perPeriod)*float64(r.period))
}

// wait is how long the bucket has been overdrawn for; 0: something is in it.
func (r *rate) wait(full *atomic.Int64, now int64) time.Duration {
	if r.perPeriod == 0 {
		return 0
	}
	return time.Duration(max(full.Load()-now-r.burstNs+1, 0))
}

// takeOne takes a whole unit if the bucket has one.
func (r *rate) takeOne(full *atomic.Int64, now int64) (wait time.Duration) {
	if r.perPeriod == 0 {
		return 0
	}
	for {
		at := full.Load()
		after := max(at, now) + r.cost(1)
		if wait := after - now - r.burstNs; wait > 0 {
			return time.Duration(wait)
		}
		if full.CompareAndSwap(at, after) {
			return 0
		}
	}
}

// charge takes n units whatever is in the bucket.
func (r *rate) charge(full *atomic.Int64, now int64, n uint64) {
	for r.perPeriod != 0 && n != 0 {
		at := full.Load()
		if full.CompareAndSwap(at, max(at, now)+r.cost(n)) {
			return
		}
	}
}

// parseLimit reads a token's limits: name=value joined by ";".
func parseLimit(text []byte) (*Limit, error) {
	m := &Limit{text: string(text), state: &buckets{}}
	var requests, burst, size, daily uint64
	for option := range bytes.SplitSeq(text, []byte(";")) {
		name, value, _ := bytes.Cut(option, []byte("="))
		to := (*uint64)(nil)
		unit := "/s"
		parse := parseCount
		switch string(name) {
		case "rate":
			to = &requests
		case "burst":
			to, unit = &burst, ""
		case "daily":
			to, unit = &daily, ""
		case "bytes":
			to, parse = &size, parseBytes
		default:
			return nil, errors.New("unknown limit (not shown: it may be part of a secret); " +
				"the limits are rate=N/s, burst=N, daily=N and bytes=N/s, and a token may have name= and expires=")
		}
		number, ok := bytes.CutSuffix(value, []byte(unit))
		n, valid := parse(number)
		if !ok || !valid || n == 0 {
			return nil, fmt.Errorf("the limit %s must be a positive number followed by %q", name, unit)
		}
		if *to != 0 {
			return nil, fmt.Errorf("the limit %s occurs twice", name)
		}
		*to = n
	}
	if burst != 0 && requests == 0 {
		return nil, errors.New("the burst limit requires a rate")
	}
	m.bytes = rate{size, time.Second, int64(time.Second)}
	if daily != 0 {
		m.daily = rate{perPeriod: daily, period: 24 * time.Hour}
		m.daily.burstNs = m.daily.cost(1)*int64(daily-1) + 1 // the last request overdraws it, as a body may
	}
	if requests != 0 {
		if burst == 0 {
			burst = requests
		}
		if burst/requests > burstSecondsMax {
			return nil, fmt.Errorf("the burst limit exceeds %d seconds of its rate", burstSecondsMax)
		}
		m.requests = rate{perPeriod: requests, period: time.Second}
		m.requests.burstNs = m.requests.cost(1) * int64(burst) // not cost(burst): no fraction of a request is left over
	}
	return m, nil
}

// parseCount reads a plain number, with K or M for thousands and millions.
func parseCount(b []byte) (uint64, bool) {
	return parseScaled(b, countMax, units.ParseCount)
}

// parseBytes reads a size.
func parseBytes(b []byte) (uint64, bool) {
	return parseScaled(b, bytesMax, units.ParseSize)
}

func parseScaled(b []byte, most int64, parse func(string) (int64, bool)) (uint64, bool) {
	n, ok := parse(string(b))
	return uint64(n), ok && n <= most && !bytes.ContainsAny(b, "+ \t")
}

// inherit makes t go on with the buckets of the same tokens in old.
func (t *Tokens) inherit(old *Tokens) {
	if t == nil || old == nil || t.salt != old.salt {
		return
	}
	for key, e := range t.entries {
		for ; e != nil; e = e.next {
			if e.scope.limit == nil {
				continue
			}
			for o := old.entries[key]; o != nil; o = o.next {
				if o.digest == e.digest && o.scope.limit != nil {
					e.scope.limit.state = o.scope.limit.state
				}
			}
		}
	}
}
