package jwt

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

func write(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func inPEM(t *testing.T, public any) string {
	der, err := x509.MarshalPKIXPublicKey(public)
	testkit.Must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

func mustParse(t *testing.T, text string) *Token {
	token, err := Parse([]byte(text))
	testkit.Must(t, err)
	return token
}

func TestEachKeyHasOneAlgorithm(t *testing.T) {
	testkit.Slow(t)
	rsaKey, err := rsa.GenerateKey(rand.Reader, rsaBitsMin)
	testkit.Must(t, err)
	public, private, err := ed25519.GenerateKey(nil)
	testkit.Must(t, err)
	keys, err := ReadKeys(textfile.OS, write(t, inPEM(t, public)+inPEM(t, &rsaKey.PublicKey)))
	testkit.Must(t, err)
	issuer := jwttest.New(t, "i")
	for algorithm, c := range map[jose.SignatureAlgorithm]struct {
		key  any
		want error
	}{jose.RS256: {rsaKey, nil}, jose.EdDSA: {private, nil}, jose.PS256: {rsaKey, ErrAlgorithm}} {
		token := mustParse(t, issuer.SignWith(jose.SigningKey{Algorithm: algorithm, Key: c.key}, "at+jwt", "s", nil))
		if _, err := keys.Verify(token, time.Now()); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", algorithm, err, c.want)
		}
	}
}

func TestFilesOfKeys(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	testkit.Must(t, err)
	secret, err := jose.JSONWebKey{Key: private}.MarshalJSON()
	testkit.Must(t, err)
	one, err := jose.JSONWebKey{Key: public}.MarshalJSON()
	testkit.Must(t, err)
	block, forEncryption := inPEM(t, public), strings.Replace(string(one), "{", `{"use":"enc",`, 1)
	small := &rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), 1023, 1), E: 65537}
	for text, want := range map[string]string{
		string(one): "<nil>",
		"\uFEFF {\"keys\":[\r\n" + forEncryption + "," + string(one) + "]}": "<nil>",
		"# the key\r\n" + strings.ReplaceAll(block, "\n", "\r\n"):           "<nil>",

		strings.Replace(string(one), `"}`, `=","x5c":["AAAA"],"x5t":"odd"}`, 1): "<nil>",

		"":                 "no public key",
		forEncryption:      "no public key",
		`{"keys":`:         "not a key set",
		string(secret):     "not a public key",
		block + block[:60]: "cut off",
		inPEM(t, small):    "1024 bits",

		`{"keys":[` + string(one) + `,{"kty":"oct","k":"AAAA"}]}`: "not a public key",
		strings.ReplaceAll(block, "PUBLIC", "PRIVATE"):            "only public keys",
		strings.Repeat(block, keysMax+1):                          "more than",
	} {
		if _, err := ReadKeys(textfile.OS, write(t, text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.60q: %v, want %s", text, err, want)
		}
	}
}

// inProcess is a transport that needs no socket.
type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestFetchesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer, stranger := jwttest.New(t, "https://issuer.test"), jwttest.New(t, "https://issuer.test")
		for range 9 {
			stranger.Rotate()
		}
		withdrawn, keys := 0, NewKeys(Source{Issuer: issuer.URL})
		f := &Fetcher{Direct: inProcess{issuer}, Logger: slog.New(slog.DiscardHandler)}
		f.Withdrawn = func() { withdrawn++ }
		verify := func(token *Token) error {
			if _, err := keys.Verify(token, time.Now()); !keys.MayLack(token, err) {
				return err
			}
			if err := keys.Await(context.Background(), f, token); err != nil {
				return err
			}
			keys.AwaitFirstFetch(f)
			_, err := keys.Verify(token, time.Now())
			return err
		}
		refreshAfter := func(d time.Duration) {
			time.Sleep(d)
			keys.Refresh(f)
			synctest.Wait()
		}
		first, madeUp := mustParse(t, issuer.Sign("s", nil)), mustParse(t, stranger.Sign("s", nil))
		testkit.Must(t, verify(first))

		var flood sync.WaitGroup
		for i := range 100 {
			flood.Go(func() {
				time.Sleep(time.Duration(i) * refetchEvery / 10)
				if err := verify(madeUp); !errors.Is(err, ErrUnknownKey) {
					t.Error(err)
				}
			})
		}
		time.Sleep(refetchEvery * 5 / 2)
		issuer.Rotate()
		second := mustParse(t, issuer.Sign("s", nil))
		testkit.Must(t, verify(second))
		flood.Wait()
		if n := issuer.Fetches(); n > 12 {
			t.Errorf("%d fetches in ten periods", n)
		}

		issuer.SetDown(true)
		issuer.Rotate()
		refreshAfter(refreshEvery)
		if known, err := keys.Err(); !known || err == nil || verify(first) != nil || verify(madeUp) != ErrUnavailable {
			t.Errorf("while the issuer is down: %v, %v", known, err)
		}
		issuer.SetDown(false)
		refreshAfter(retryEvery)
		if _, err := keys.Err(); err != nil || withdrawn != 1 || verify(first) == nil || verify(second) != nil {
			t.Errorf("once it is back: %v, and %d withdrawals", err, withdrawn)
		}
	})
}

func TestOnlyNewerKeysOfTheSameSourceAreAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer := jwttest.New(t, "https://issuer.test")
		f := &Fetcher{Direct: inProcess{issuer}, Logger: slog.New(slog.DiscardHandler), Withdrawn: func() {}}
		fetchAnew := func() (*Keys, *Token) {
			issuer.Rotate()
			issuer.Rotate()
			keys := NewKeys(Source{Issuer: issuer.URL})
			keys.Refresh(f)
			time.Sleep(time.Second)
			return keys, mustParse(t, issuer.Sign("s", nil))
		}
		pass := func(from, to *Keys) {
			s, _ := from.Snapshot()
			testkit.Must(t, to.Adopt(s, time.Now(), f))
		}
		knows := func(k *Keys, token *Token) bool {
			_, err := k.set.Load().verify(token, time.Now())
			return err == nil
		}
		older, withdrawn := fetchAnew()
		newer, current := fetchAnew()
		other := NewKeys(Source{Issuer: issuer.URL, Remote: "r"})
		pass(older, newer)
		pass(newer, other)
		if knows(newer, withdrawn) || knows(other, current) {
			t.Error("keys were adopted that are older, or from another source")
		}

		hang := make(chan struct{})
		defer close(hang)
		silent := *f
		silent.Direct = inProcess{http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-hang })}
		time.AfterFunc(time.Second, func() { pass(newer, older) })
		testkit.Must(t, older.Await(t.Context(), &silent, current))
		if knows(older, withdrawn) || !knows(older, current) {
			t.Error("the newer keys have not replaced the older")
		}
	})
}

func TestStoredKeysWaitForTheFirstFetch(t *testing.T) {
	for latency, wantAccepted := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			issuer := jwttest.New(t, "https://issuer.test")
			f := &Fetcher{Direct: inProcess{issuer}, Logger: slog.New(slog.DiscardHandler), Withdrawn: func() {}}
			keys, withdrawn := NewKeys(Source{Issuer: issuer.URL}), mustParse(t, issuer.Sign("s", nil))
			testkit.Must(t, keys.Await(t.Context(), f, withdrawn))
			stored, _ := keys.Snapshot()
			issuer.Rotate()
			issuer.Rotate()

			started, slow := time.Now(), *f
			slow.Direct = inProcess{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(time.Until(started.Add(latency)))
				issuer.ServeHTTP(w, r)
			})}
			keys = NewKeys(stored.Source)
			testkit.Must(t, keys.Adopt(stored, started, &slow))
			_, err := keys.Verify(withdrawn, time.Now())
			if err == ErrUnavailable {
				keys.AwaitFirstFetch(&slow)
				_, err = keys.Verify(withdrawn, time.Now())
			}
			if took := time.Since(started); (err == nil) != wantAccepted || took > 2*time.Second {
				t.Errorf("with an issuer that takes %v: %v after %v", latency, err, took)
			}
			time.Sleep(latency) // until the fetch has ended
		})
	}
}

func TestDiscoveryStaysAtTheIssuer(t *testing.T) {
	const issuer = "https://issuer.test/realm"
	for document, want := range map[string]string{
		`{"issuer":"https://issuer.test/realm","jwks_uri":"https://other.test/keys"}`: "another host",
		`{"issuer":"https://issuer.test/realm","jwks_uri":"http://issuer.test/keys"}`: "another host",
		`{"issuer":"https://issuer.test/other","jwks_uri":"https://issuer.test/k"}`:   "calls itself",

		"<html>":                                "names no key set",
		"redirect":                              "HTTP 302",
		strings.Repeat(" ", documentBytesMax+1): "larger than",
	} {
		f := &Fetcher{Direct: inProcess{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.String() != issuer+discoveryPath {
				t.Errorf("it asks for %s", r.URL)
			}
			if document == "redirect" {
				http.Redirect(w, r, "/elsewhere", http.StatusFound)
			}
			fmt.Fprint(w, document)
		})}}
		if _, err := f.fetch(Source{Issuer: issuer}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.80q: %v, want %s", document, err, want)
		}
	}
}

// The keys of Kubernetes are behind its own authority, and need a token.
func TestKeysAtARemote(t *testing.T) {
	issuer := jwttest.New(t, "https://kubernetes.test")
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/jwks" && r.Header.Get("Authorization") == "Bearer mine" {
			issuer.ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	ca := write(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	remotes, err := remote.Open(textfile.OS,
		write(t, fmt.Sprintf("k %s/jwks ca=%s token-file=%s", s.URL, ca, write(t, "mine"))))
	testkit.Must(t, err)
	set, err := (&Fetcher{Remotes: remotes}).fetch(Source{Issuer: issuer.URL, Remote: "k"})
	testkit.Must(t, err)
	_, err = set.verify(mustParse(t, issuer.Sign("s", nil)), time.Now())
	testkit.Must(t, err)
}

// FuzzVerify looks for panics, and for a token that is accepted although the key has never signed anything.
func FuzzVerify(f *testing.F) {
	set, err := parseJSON(jwttest.New(f, "i").KeySet())
	testkit.Must(f, err)
	for _, text := range []string{jwttest.New(f, "i").Sign("s", nil), "eyJhbGciOiJub25lIn0.e30.", "e.."} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = parseJSON(text)
		if token, err := Parse(text); err == nil {
			if _, err := set.verify(token, time.Now()); err == nil {
				t.Fatalf("%q is accepted", text)
			}
		}
	})
}
