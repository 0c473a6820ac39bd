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
		}
		first, _ := seen.LoadOrStore(r.RemoteAddr, body)
		fmt.Fprintf(w, `{"offset":%s}`, first)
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
