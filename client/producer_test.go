package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const producerTrip = 160 * time.Millisecond

// orderedLog is a server with one partition, half a round trip away. It refuses values that begin with "bad".
type orderedLog struct {
	fault func(r *http.Request) (*http.Response, error) // answers instead, unless it returns two nils
	lose  func(request int) bool                        // the response

	mu                           sync.Mutex
	values                       []string
	firsts                       map[string]int // offsets, by key
	calls                        attempts
	named, underWay, underWayMax int
}

func (l *orderedLog) count(change int, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.underWay += change
	l.underWayMax = max(l.underWayMax, l.underWay)
	if change > 0 && r.URL.Query().Has(afterParameter) {
		l.named++
	}
}

func (l *orderedLog) serve(r *http.Request) (resp *http.Response, err error) {
	n := l.calls.note(r)
	l.count(1, r)
	defer l.count(-1, r)
	time.Sleep(producerTrip / 2)
	if l.fault != nil {
		resp, err = l.fault(r)
	}
	for resp == nil && err == nil {
		if resp, err = l.store(r); resp == nil && !sleep(r.Context(), time.Millisecond) {
			err = r.Context().Err()
		}
	}
	if !sleep(r.Context(), producerTrip/2) || (l.lose != nil && l.lose(n)) {
		return nil, io.EOF
	}
	return resp, err
}

// store returns no response while the request must be held.
func (l *orderedLog) store(r *http.Request) (*http.Response, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key, after := r.URL.Query().Get(keyParameter), r.URL.Query().Get(afterParameter)
	first, duplicate := l.firsts[key]
	if _, follows := l.firsts[after]; after != "" && !follows && !duplicate {
		return nil, nil
	}
	body, _ := io.ReadAll(r.Body)
	var values []string
	for line := range bytes.Lines(body) {
		if values = append(values, string(messageOfLine(line).Value)); strings.HasPrefix(values[len(values)-1], "bad") {
			return respond(413, `{"error":"body_too_large"}`)
		}
	}
	if !duplicate || key == "" {
		first, l.values = len(l.values), append(l.values, values...)
		l.firsts[key] = first
	}
	return respond(200, fmt.Sprintf(`{"first_offset":%d}`, first))
}

func (l *orderedLog) run(t *testing.T, o Options, test func(*testing.T, *Client)) {
	l.firsts = map[string]int{}
	if o.OnWarning == nil {
		o.OnWarning = func(error) {}
	}
	simulate(t, "a", o, l.serve, test)
}

func (l *orderedLog) want(t *testing.T, values []string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.values, values) {
		t.Errorf("stored: %.300s, want %.300s", fmt.Sprint(l.values), fmt.Sprint(values))
	}
}

func numbered(count int) (values []string) {
	for n := range count {
		values = append(values, strconv.Itoa(n))
	}
	return values
}

// submitAll sends a message each millisecond, until one is not accepted.
func submitAll(t *testing.T, p *Producer, values []string) (all []*Submission) {
	for _, v := range values {
		s, err := p.Submit(t.Context(), Message{Value: []byte(v)})
		if err != nil {
			break
		}
		all = append(all, s)
		time.Sleep(time.Millisecond)
	}
	return all
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAProducerHasSeveralBatchesUnderWay(t *testing.T) {
	for inFlight, want := range map[int]int{0: 16, 1: 1, 4: 4} {
		var l orderedLog
		l.run(t, Options{}, func(t *testing.T, c *Client) {
			p := c.NewProducer(t.Context(), "t", ProducerOptions{InFlight: inFlight})
			all := submitAll(t, p, numbered(1600))
			mustSucceed(t, p.Close(t.Context()))
			for i, s := range all {
				if at, err := s.Wait(t.Context()); err != nil || at.Offset != uint64(i) {
					t.Fatalf("message %d: %v, %v", i, at, err)
				}
			}
			l.want(t, numbered(1600))
			requests, sessions := len(l.calls.seen), len(l.calls.sessions)
			if l.underWayMax != want || requests > 12*want || sessions > want+1 || (l.named == 0) != (want == 1) {
				t.Errorf("%d at once, of %d requests in %d sessions", l.underWayMax, requests, sessions)
			}
			if _, stopped := errors.AsType[*StoppedError](p.Send(t.Context(), Message{})); !stopped {
				t.Error("a closed producer takes a message")
			}
		})
	}
}

func TestLostResponsesAndOvertakingKeepTheOrder(t *testing.T) {
	l := orderedLog{lose: func(n int) bool { return n%7 == 0 }}
	l.fault = func(r *http.Request) (*http.Response, error) {
		time.Sleep(time.Duration(r.ContentLength%9) * producerTrip / 8)
		return nil, nil
	}
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		p := c.NewProducer(t.Context(), "t", ProducerOptions{BatchBytes: 500})
		submitAll(t, p, numbered(2000))
		mustSucceed(t, p.Flush(t.Context()))
		l.want(t, numbered(2000))
	})
}

func TestARefusedMessageFailsAlone(t *testing.T) {
	var l orderedLog
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		values := slices.Insert(slices.Insert(numbered(300), 250, "bad 2"), 230, "bad 1")
		var failed []string
		p := c.NewProducer(t.Context(), "t", ProducerOptions{OnFailure: func(_ context.Context, f *Failure) {
			time.Sleep(time.Minute)
			if errors.Is(f, Code("body_too_large")) && !errors.Is(f, ErrUncertain) {
				failed = append(failed, string(f.Message.Value))
			}
		}})
		all := submitAll(t, p, values)
		mustSucceed(t, p.Flush(t.Context()))
		l.want(t, numbered(300))
		_, err := all[230].Wait(t.Context())
		at, _ := all[231].Wait(t.Context())
		f, _ := errors.AsType[*Failure](err)
		if fmt.Sprint(failed) != "[bad 1 bad 2]" || f == nil || string(f.Message.Value) != "bad 1" || at.Offset != 230 {
			t.Errorf("%q have failed; %v, and then %v", failed, err, at)
		}
	})
}

func TestWithoutAHandlerARefusalStopsAndHandsBack(t *testing.T) {
	var l orderedLog
	warnings := make(chan error, 2)
	l.run(t, Options{OnWarning: func(err error) { warnings <- err }}, func(t *testing.T, c *Client) {
		values := slices.Insert(numbered(300), 230, "bad")
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		submitAll(t, p, values)
		err := p.Flush(t.Context())
		stopped, _ := errors.AsType[*StoppedError](err)
		if stopped == nil || stopped.Stored != 230 || !isTooLarge(err) || errors.Is(err, ErrUncertain) {
			t.Fatal(err)
		}
		var back []string
		for f := range stopped.Failures() {
			if errors.Is(f, ErrNotSent) == (back == nil) {
				t.Errorf("%s: %v", f.Message.Value, f)
			}
			back = append(back, string(f.Message.Value))
		}
		l.want(t, values[:230])
		synctest.Wait()
		if !slices.Equal(back, values[230:]) || len(warnings) != 1 || !isTooLarge(p.Send(t.Context(), Message{})) {
			t.Fatalf("%d warnings, and it hands back %v", len(warnings), back)
		}
		if warning := <-warnings; !errors.Is(warning, ErrStopped) || !errors.Is(err, ErrStopped) {
			t.Errorf("%q and %q should both match ErrStopped", warning, err)
		}
	})
}

func TestAHandlerMayCallAProducerThatIsFull(t *testing.T) {
	var l orderedLog
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		var p *Producer
		resend := func(ctx context.Context, f *Failure) {
			if err := errors.Join(p.Send(ctx, Message{Value: f.Message.Value[3:]}), p.Flush(ctx)); err != nil {
				t.Error(err)
			}
		}
		p = c.NewProducer(t.Context(), "t", ProducerOptions{InFlight: 1, BatchBytes: 1, OnFailure: resend})
		submitAll(t, p, []string{"bad0", "bad1", "bad2", "bad3"})
		mustSucceed(t, p.Flush(t.Context()))
		l.want(t, numbered(4))
	})
}

func TestAProducerOutlivesAnOutage(t *testing.T) {
	for _, handler := range []func(context.Context, *Failure){nil, func(_ context.Context, f *Failure) { t.Error(f) }} {
		var backAt time.Time
		l := orderedLog{fault: func(r *http.Request) (*http.Response, error) {
			if time.Now().Before(backAt) {
				return refuseDial(r)
			}
			return nil, nil
		}}
		warnings := make(chan error, 1000)
		l.run(t, Options{OnWarning: func(err error) { warnings <- err }}, func(t *testing.T, c *Client) {
			backAt = time.Now().Add(time.Hour)
			p := c.NewProducer(t.Context(), "t", ProducerOptions{InFlight: 1, BatchBytes: 2000, OnFailure: handler})
			accepted := len(submitAll(t, p, numbered(50)))
			if handler != nil {
				began := time.Now()
				accepted += len(submitAll(t, p, numbered(1000)[50:]))
				err := p.Flush(t.Context())
				took := time.Since(began)
				if !errors.Is(err, ErrUnreachable) || took.Round(retryDefault) != 2*retryDefault || accepted > 200 {
					t.Errorf("after %v, with %d messages: %v", took, accepted, err)
				}
			}
			time.Sleep(time.Until(backAt))
			mustSucceed(t, p.Flush(t.Context()))
			l.want(t, numbered(accepted))
			if n := len(warnings); n < 55 || n > 60 {
				t.Errorf("%d warnings", n)
			}
		})
	}
}

// The later batches were called back, but they have followed one that the server has refused all the time.
func TestAnHourOfRefusalsMakesNoBatchUncertain(t *testing.T) {
	var backAt time.Time
	l := orderedLog{fault: func(r *http.Request) (*http.Response, error) {
		if time.Now().Before(backAt) {
			return respond(503, `{"error":"no_leader"}`)
		}
		if state := r.Header.Get(sessionHeader); len(state) > len("retry_ms=9999") {
			t.Errorf("the server may have forgotten a call with %s", state)
		}
		return nil, nil
	}}
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		backAt = time.Now().Add(time.Hour)
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		submitAll(t, p, numbered(200))
		time.Sleep(time.Until(backAt))
		mustSucceed(t, p.Flush(t.Context()))
		l.want(t, numbered(200))
	})
}

// Without a handler a flush that fails stops the producer. A close does so in any case.
func TestWhatAnOutageHasKeptIsHandedBack(t *testing.T) {
	for _, uncertain := range []bool{false, true} {
		for _, handles := range []bool{false, true} {
			l := orderedLog{fault: refuseDial, lose: func(n int) bool { return uncertain && n == 1 }}
			l.run(t, Options{}, func(t *testing.T, c *Client) {
				var back []*Failure
				var o ProducerOptions
				end := (*Producer).Flush
				if handles {
					o.OnFailure, end = func(_ context.Context, f *Failure) { back = append(back, f) }, (*Producer).Close
				}
				p := c.NewProducer(t.Context(), "t", o)
				submitAll(t, p, numbered(100))
				time.Sleep(time.Minute)
				err := end(p, t.Context())
				stopped, _ := errors.AsType[*StoppedError](err)
				if stopped == nil || !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrUncertain) != uncertain {
					t.Fatal(err)
				}
				back = slices.AppendSeq(back, stopped.Failures())
				if len(back) != 100 || errors.Is(back[0], ErrUncertain) != uncertain ||
					!errors.Is(back[99], ErrNotSent) {
					t.Errorf("%d messages: %v", len(back), back)
				}
			})
		}
	}
}

func TestAProducerFallsBackToOneBatch(t *testing.T) {
	for _, tt := range []struct {
		status          int
		code, parameter string
	}{
		{503, "not_upgraded", afterParameter},
		{400, "bad_parameter", afterParameter}, // A proxy drops the session's header.
		{400, "needs_sealed", keyParameter},
	} {
		l := orderedLog{fault: func(r *http.Request) (*http.Response, error) {
			if r.URL.Query().Has(tt.parameter) {
				return respond(tt.status, fmt.Sprintf(`{"error":%q}`, tt.code))
			}
			return nil, nil
		}}
		l.run(t, Options{}, func(t *testing.T, c *Client) {
			p := c.NewProducer(t.Context(), "t", ProducerOptions{})
			submitAll(t, p, numbered(5000))
			mustSucceed(t, p.Flush(t.Context()))
			l.want(t, numbered(5000))
			if l.named > inFlightDefault {
				t.Errorf("%s: %d batches have named another", tt.code, l.named)
			}
		})
	}
}

// messageOfLine undoes appendLine.
func messageOfLine(line []byte) Message {
	var e struct {
		Key     []byte `json:"key_b64"`
		Value   []byte `json:"value_b64"`
		Null    bool
		Pairs   [][2]string `json:"header_pairs"`
		TimeMs  *int64      `json:"ts_ms"`
		DelayMs int64       `json:"delay_ms"`
	}
	if err := json.Unmarshal(line, &e); err != nil {
		panic("bug: a line of a batch does not decode: " + err.Error())
	}
	m := Message{Key: e.Key, Value: e.Value, Null: e.Null, Delay: time.Duration(e.DelayMs) * time.Millisecond}
	m.Headers = (&envelope{Pairs: e.Pairs}).headers()
	if e.TimeMs != nil {
		m.Time = time.UnixMilli(*e.TimeMs)
	}
	return m
}

func TestAMessageIsHandedBackAsItWasSent(t *testing.T) {
	for _, m := range []Message{
		{Value: []byte{}},
		{Value: []byte("text"), Headers: map[string]string{"<\x00&\u2028>": "", "": "v"}},
		{Value: []byte(`"a\n"`)},
		{Key: []byte{}, Null: true, Time: time.UnixMilli(0)},
		{Key: []byte("k"), Value: []byte("\xff\n"), Headers: map[string]string{"a_b64": "\xff"}, Delay: time.Second},
	} {
		b := encodeBatch(m)
		for _, got := range b.messages {
			if !reflect.DeepEqual(got, m) {
				t.Errorf("%+v, want %+v", got, m)
			}
		}
		if line := b.lines(); !reflect.DeepEqual(messageOfLine(line), m) || len(line) > b.lineBytes {
			t.Errorf("%s, want %+v in %d bytes", line, m, b.lineBytes)
		}
	}
}
