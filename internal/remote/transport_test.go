package remote

import (
	"bufio"
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/internal/textfile"
	"ayder/test/testkit"
)

func serve(t *testing.T, handle http.HandlerFunc) *httptest.Server {
	s := httptest.NewServer(handle)
	t.Cleanup(s.Close)
	return s
}

func listed(t *testing.T, line string) *Remote {
	t.Helper()
	f, err := Open(textfile.OS, write(t, "r "+line))
	testkit.Must(t, err)
	r, _ := f.Find("r")
	t.Cleanup(r.Transport.CloseIdleConnections)
	return r
}

// post returns the status and the body of the response, or else the error.
func post(r *Remote, body []byte) string {
	request, _ := http.NewRequest("POST", "/", bytes.NewReader(body))
	request.Header.Set("X-Api-Key", "forged")
	response, err := r.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, answer)
}

func TestCredentialsOfEveryKind(t *testing.T) {
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		fmt.Fprint(w, user, "|", password, "|", r.Header["X-Api-Key"], r.Header["Other"])
	})
	r := listed(t, fmt.Sprintf("%s basic-file=%s header-file=x-api-key:%s header-file=Other:%s",
		s.URL, write(t, "\uFEFFann:ü: b \r\n"), write(t, "k1\n"), write(t, "Token k2")))
	if got := post(r, nil); got != "200 ann|ü: b|[k1] [Token k2]" {
		t.Error(got)
	}
}

func TestRequestsGoThroughTheProxy(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Authorization"], r.Header["Proxy-Authorization"])
	}))
	defer s.Close()
	var tunnels atomic.Int32
	proxy := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Proxy-Authorization") != "Basic dTpwQC8=":
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.Method != http.MethodConnect:
			fmt.Fprint(w, "for ", r.RequestURI)
		case r.Header.Get("Authorization") == "":
			tunnels.Add(1)
			out, _ := net.Dial("tcp", s.Listener.Addr().String())
			in, _, _ := http.NewResponseController(w).Hijack()
			defer in.Close()
			defer out.Close()
			fmt.Fprint(in, "HTTP/1.1 200 OK\r\n\r\n")
			go func() { _, _ = io.Copy(in, out) }()
			_, _ = io.Copy(out, in)
		}
	})
	ca := write(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	plain := "http://" + s.Listener.Addr().String() + "/in"
	for address, want := range map[string]string{s.URL: "200 [Bearer t0] []", plain: "200 for " + plain} {
		line := fmt.Sprintf("%s ca=%s token-file=%s proxy=%s proxy-basic-file=", address, ca, write(t, "t0"), proxy.URL)
		if got := post(listed(t, line+write(t, "u:p@/")), nil); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		if got := post(listed(t, line+write(t, "u:wrong")), nil); !strings.Contains(got, "the proxy answers HTTP 407") {
			t.Error(got)
		}
	}
	if tunnels.Load() != 1 {
		t.Errorf("%d tunnels", tunnels.Load())
	}
}

// Without a tunnel, a host that is down shows only in the proxy's status.
func TestTheNextURLIsTriedBehindAProxy(t *testing.T) {
	down, up := serve(t, nil), serve(t, nil)
	for _, status := range []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout} {
		proxy := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if "http://"+r.Host == down.URL {
				w.WriteHeader(status)
			}
		})
		r := listed(t, down.URL+","+up.URL+" proxy="+proxy.URL)
		if got := post(r, nil) + post(r, nil) + post(r, nil); got != fmt.Sprint(status, " 200 200 ") {
			t.Error(got)
		}
	}
}

func TestOnlyARequestOnAStaleConnectionIsRepeated(t *testing.T) {
	var script atomic.Pointer[[]int] // the statuses of the next requests; 0 closes the connection
	r := listed(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		next := *script.Load()
		script.Store(new(next[1:]))
		if next[0] == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(next[0])
		_, _ = w.Write(body)
	}).URL)
	for _, c := range []struct {
		statuses []int
		want     string
	}{
		{[]int{0}, "EOF"}, // the connection is new
		{[]int{200}, "200 job"},
		{[]int{0, 201}, "201 job"},
		{[]int{200}, "200 job"},
		{[]int{408, 202}, "202 job"},
		{[]int{200}, "200 job"},
		{[]int{0, 0}, "EOF"},
	} {
		script.Store(&c.statuses)
		if got := post(r, []byte("job")); got != c.want || len(*script.Load()) > 0 {
			t.Fatalf("%v: %s", c, got)
		}
	}
}

func TestAStatusBeforeTheEndOfALargeBodyIsNotLost(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = http.ReadRequest(bufio.NewReader(conn))
			fmt.Fprint(conn, "HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
			conn.Close()
		}
	}()
	r, body := listed(t, "http://"+listener.Addr().String()), make([]byte, 8<<20)
	for i := range 50 {
		if got := post(r, body); got != "413 " {
			t.Fatalf("request %d: %s", i, got)
		}
	}
}

func TestACancelledRequestEndsItsHandshake(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer silent.Close()
	r := listed(t, "https://"+silent.Addr().String())
	r.Transport.TLSHandshakeTimeout = 0
	ctx, cancel := context.WithCancel(t.Context())
	request, _ := http.NewRequestWithContext(ctx, "POST", "/", nil)
	go func() { _, _ = r.RoundTrip(request) }()
	conn, err := silent.Accept()
	testkit.Must(t, err)
	defer conn.Close()
	cancel()
	testkit.Must(t, conn.SetDeadline(time.Now().Add(testkit.HangGuard)))
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
}
