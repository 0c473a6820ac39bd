package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

func TestADirectConnectionIsReusedUnlessItsRequestWasAbandoned(t *testing.T) {
	abandoned, abandon := context.WithCancel(t.Context())
	defer abandon()
	var seen sync.Map
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if len(body) == 0 {
			abandon()
			<-r.Context().Done()
			panic(http.ErrAbortHandler) // TLS announces a close first, so a response could still arrive.
		}
		first, _ := seen.LoadOrStore(r.RemoteAddr, body)
		fmt.Fprintf(w, `{"ok":true,"offset":%s,"partition":0}`, first)
	}))
	defer s.Close()
	wary, _ := New(s.URL, Options{OnRetry: func(err error) { t.Error("retried:", err) }})
	if _, err := wary.Produce(t.Context(), "t", Message{}); !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Error(err)
	}
	c, _ := New(s.URL, Options{TLS: s.Client().Transport.(*http.Transport).TLSClientConfig})
	defer c.Close()
	produce := func(value string, firstOnConnection uint64) {
		at, err := c.Produce(t.Context(), "t", Message{Value: []byte(value)})
		if err != nil || at.Offset != firstOnConnection {
			t.Error(value, at, err)
		}
	}
	produce("1", 1)
	produce("2", 1)
	_, err := c.Produce(abandoned, "t", Message{})
	if !errors.Is(err, context.Canceled) || !errors.Is(err, ErrUncertain) {
		t.Error(err)
	}
	produce("3", 3)
	s.CloseClientConnections()
	produce("4", 4)
}

func TestAQuickProduceIsRepeatedOnlyIfItWasLostAndThenUnchanged(t *testing.T) {
	queries := make(chan string, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		queries <- r.URL.Query().Encode()
		switch how := string(body); {
		case how == "slow":
			time.Sleep(2 * quickWait)
		case how == "refused":
			w.WriteHeader(http.StatusBadRequest)
		case how == "lost" && len(queries) == 1:
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, `{"ok":true,"offset":17,"partition":3}`)
	}))
	defer s.Close()
	c, _ := New(s.URL, Options{})
	defer c.Close()
	for _, option := range []ProduceOption{ToPartition(3), IdempotencyKey("a&b")} {
		for _, how := range []string{"first", "prompt", "slow", "refused", "lost"} {
			at, err := c.Produce(t.Context(), "t", Message{Key: []byte("k +"), Value: []byte(how)}, option)
			if (err != nil) != (how == "refused") || (err == nil && at != (Position{3, 17})) {
				t.Fatal(how, at, err)
			}
			if first := <-queries; (how == "lost" && <-queries != first) || len(queries) > 0 {
				t.Fatalf("%s: a wrong repeat of %s", how, first)
			}
		}
	}
}

func TestOnlyAWholeResponseIsReadQuickly(t *testing.T) {
	const whole = "HTTP/1.1 200 OK\r\nContent-Length: 38\r\n\r\n" + `{"ok":true,"offset":17,"partition":31}`
	for n := range len(whole) + 2 {
		if _, ok := readPosition([]byte(whole + "H")[:n]); ok != (n == len(whole)) {
			t.Errorf("%d bytes: %v", n, ok)
		}
	}
}
