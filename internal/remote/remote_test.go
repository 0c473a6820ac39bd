package remote

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/internal/textfile"
	"ayder/test/testkit"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// The addresses are only compared. None is dialled or resolved.
func TestWhichAddressesArePublic(t *testing.T) {
	for want, list := range map[bool]string{
		true: `1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 198.20.0.0
			223.255.255.255 ::ffff:11.0.0.1 2001:200::1 2003::1 2a00::1`,
		false: `0.0.0.0 0.1.2.3 10.0.0.1 100.64.0.0 100.127.255.255 127.0.0.1 127.255.0.1 168.63.129.16 169.254.169.254
			172.16.0.0 172.31.255.255 192.0.0.192 192.0.2.1 192.88.99.1 192.168.0.1 198.19.255.255 198.51.100.1
			203.0.113.1 224.0.0.1 240.0.0.1 255.255.255.255
			:: ::1 ::ffff:127.0.0.1 ::ffff:10.0.0.1 ::ffff:100.64.0.1 ::10.0.0.1 ::ffff:0:10.0.0.1 64:ff9b::10.0.0.1
			64:ff9b:1::1 100::1 2001::a00:1 2001:db8::1 2002:a00:1:: 2a00::5efe:10.0.0.1 2a00::200:5efe:10.0.0.1
			3fff::1 5f00::1 fc00::1 fd00:ec2::254 fe80::1 fe80::1%eth0 2a00::1%eth0 fec0::1 ff02::1`,
	} {
		for text := range strings.FieldsSeq(list) {
			u := url.URL{Scheme: "https", Host: net.JoinHostPort(text, "443")}
			if _, err := ParsePublic(u.String()); isPublic(netip.MustParseAddr(text)) != want || (err == nil) != want {
				t.Errorf("%s: public should be %v: %v", text, want, err)
			}
		}
	}
}

func TestPublicURLs(t *testing.T) {
	for text, want := range map[string]string{
		"https://example.com:8443/a?b=c": "<nil>", "http://example.com": "https", "example.com": "https",
		"https:///a": "https", "https://u:p@example.com": "user name", "https://example.com/?a b": "https",
		"https://LOCALHOST./": "--remotes-file", "https://a.localhost": "--remotes-file",
		"https://example.com:0": "want a URL",
	} {
		if _, err := ParsePublic(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestPublicTransportRefusesLoopback(t *testing.T) {
	s := httptest.NewUnstartedServer(nil)
	s.Config.ConnState = func(net.Conn, http.ConnState) { t.Error("it has connected") }
	s.StartTLS()
	defer s.Close()
	request, _ := http.NewRequest("POST", s.URL, nil)
	if _, err := Public().RoundTrip(request); !errors.Is(err, ErrNotPublic) || Public().Proxy != nil {
		t.Error(err)
	}
}

func TestPathsStayBelowTheRemote(t *testing.T) {
	for _, c := range [][3]string{
		{"/hooks/", "paid", "/hooks/paid"},
		{"/hooks", "-other", "/hooks/-other"},
		{"/hooks/", "/a/b/?c=../d", "/hooks/a/b/?c=../d"},
		{"/hook", "", "/hook"},
		{"/hook", "?a=b", "/hook?a=b"},
		{"", "@other/a%2Fb", "/@other/a%2Fb"},
	} {
		path, err := ParsePath(c[1])
		testkit.Must(t, err)
		if got := joinURL(&url.URL{Scheme: "http", Host: "h", Path: c[0]}, path).String(); got != "http://h"+c[2] {
			t.Errorf("%q: %s", c, got)
		}
	}
	for _, text := range []string{
		"..", "../a", "a/../../b", "%2e%2E/a", "a%2f..%2f..", "%252e%252e/a", `a\..\..`, "a%5c..", "..;/a", "//other/a",
		"http://other/", "a\r\nb", ".%09./a", "%zz", "a#b", "a?b c",
	} {
		if u, err := ParsePath(text); err == nil {
			t.Errorf("%q is taken as %v", text, u)
		}
	}
}

func TestBadFilesNameTheLineAndChangeNothing(t *testing.T) {
	path := write(t, "\uFEFF# remotes\rold http://127.0.0.1/ # a comment\r\n")
	f, err := Open(textfile.OS, path)
	testkit.Must(t, err)
	login := write(t, "u:hidden")
	for _, c := range [][2]string{
		{"b", "then a URL"},
		{"b/c http://h", "a name"},
		{"a http://h", "twice"},
		{"b h:80", "want URLs"},
		{"b http://h:80800", "want URLs"},
		{"b http://h,", "want URLs"},
		{"b http://u:hidden@h", "without a user"},
		{"b http://h token=hidden", "token-file=PATH"},
		{"b http://h ca=" + path + ".none", "no such file"},
		{"b http://h ca=" + path, "no certificate"},
		{"b http://h token-file=" + write(t, "two hidden"), "one token"},
		{"b http://h token-file=hidden", "no such file"},
		{"b http://h basic-file=" + write(t, "hidden"), "user:password"},
		{"b http://h basic-file=" + write(t, "u:hidden\nv:hidden"), "one line"},
		{"b http://h basic-file=" + login + " token-file=" + login, "same header"},
		{"b http://h header-file=" + login, "name and a path"},
		{"b http://h header-file=Content-Length:" + login, "sets that header"},
		{"b http://h header-file=X-Key:" + write(t, "x-key: hidden"), "without its name"},
		{"b http://h proxy=p:3128", "like http://proxy"},
		{"b http://h proxy=http://p:80/proxy.pac", "like http://proxy"},
		{"b http://h proxy=http://u:hidden@p:3128", "proxy-basic-file"},
		{"b http://h proxy-basic-file=" + login, "needs proxy"},
	} {
		testkit.Must(t, os.WriteFile(path, []byte("a http://h\n"+c[0]), 0o600))
		got := fmt.Sprint(f.Reload())
		if !strings.Contains(got, "line 2") || !strings.Contains(got, c[1]) || strings.Contains(got, "hidden") {
			t.Errorf("%q: %s", c, got)
		}
		_, err := f.Find("old")
		testkit.Must(t, err)
	}
}

func TestLikelyMistakesGetAWarning(t *testing.T) {
	token := " token-file=" + write(t, "\uFEFFhidden== \r\n")
	for _, c := range [][2]string{
		{"https://h/v1/$batch;a=b/ü,https://i" + token, ""},
		{"http://10.0.0.1" + token, ""},
		{"http://11.0.0.1" + token, "unencrypted"},
		{"https://h" + token + token, "twice"},
		{"https://h token-file=" + write(t, `"hidden"`), "quotes"},
		{"https://h token-file=" + write(t, "API_TOKEN=hidden"), "NAME="},
		{"https://h token-file=" + write(t, "u:hidden"), "basic-file"},
		{"https://h header-file=K:" + write(t, "<hidden>"), "brackets"},
		{"https://h basic-file=" + write(t, "u:'hidden'"), "quotes"},
		{"https://h basic-file=" + write(t, "u: hidden"), "space"},
		{"https://h/;https://i/", "only commas"},
		{"https://h/${hidden}", "placeholder"},
		{"https://h/a\u200b", "invisible"},
		{"https://h,http://i", "only some"},
		{"http://h:443", "443"},
	} {
		f, err := Open(textfile.OS, write(t, "a "+c[0]))
		testkit.Must(t, err)
		got := strings.Join(f.Warnings(), "\n")
		if (got == "") != (c[1] == "") || !strings.Contains(got, c[1]) || strings.Contains(got, "hidden") {
			t.Errorf("%q: %s", c, got)
		}
	}
}

func TestRequestsThatHangLeaveConnectionsForOthers(t *testing.T) {
	const requests = 3 * IdleConnsMax
	var dials atomic.Int32
	transport := newTransport(net.Dialer{}, nil, nil)
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		dials.Add(1)
		<-t.Context().Done()
		return nil, net.ErrClosed
	}
	for range requests {
		request, _ := http.NewRequest("POST", "http://127.0.0.1", nil)
		go func() { _, _ = transport.RoundTrip(request) }()
	}
	testkit.Eventually(t, "each request has its own connection", func() bool { return dials.Load() == requests })
}

func TestCAsAreReadAsPeopleSaveThem(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	for name, c := range map[string]struct {
		text     string
		warnings int
	}{
		"one line":      {strings.ReplaceAll(ca, "\n", " "), 0},
		"from JSON":     {strings.ReplaceAll(ca, "\n", `\n`), 0},
		"joined":        {strings.TrimSpace(ca) + ca, 0},
		"commented out": {ca + "# " + strings.ReplaceAll(ca, "\n", "\n# "), 0},
		"cut off":       {ca + ca[:200], 1},
	} {
		f, err := Open(textfile.OS, write(t, "r "+s.URL+" ca="+write(t, c.text)))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if r, _ := f.Find("r"); post(r, nil) != "200 " || len(f.Warnings()) != c.warnings {
			t.Errorf("%s: %s, %q", name, post(r, nil), f.Warnings())
		}
	}
}

func TestRemoteUsesItsTokenItsCAAndItsNextURL(t *testing.T) {
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer broken.Close()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Seen", r.RequestURI+" "+r.Header.Get("Authorization"))
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	}))
	defer s.Close()
	ca := write(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	f, err := Open(textfile.OS,
		write(t, fmt.Sprintf("r %s,%s/in/ ca=%s token-file=%s", broken.URL, s.URL, ca, write(t, "t0\n"))))
	testkit.Must(t, err)
	r, _ := f.Find("r")
	path, _ := ParsePath("a")
	request := &http.Request{URL: path, Header: http.Header{}}
	if _, err := r.RoundTrip(request); err == nil {
		t.Fatal("the first URL has answered")
	}
	got, err := r.RoundTrip(request)
	testkit.Must(t, err)
	defer got.Body.Close()
	if got.StatusCode != http.StatusFound || got.Header.Get("Seen") != "/in/a Bearer t0" {
		t.Error(got)
	}
}
