package auth

import (
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"ayder/internal/jwt"
	"ayder/internal/textfile"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

const ticketSecretLine = "ticket-secret 0123456789abcdefghijklmnop\n"

func mustLines(t *testing.T, text string) *Tokens {
	t.Helper()
	tokens, err := parseLines(textfile.OS, strings.NewReader(text))
	testkit.Must(t, err)
	return tokens
}

// withRules returns a holder whose issuer is called i.
func withRules(t *testing.T, rules string) (*Holder, *jwttest.Issuer) {
	issuer := jwttest.New(t, "https://issuer.test")
	return NewHolder(mustLines(t, issuer.Line("i", true)+rules)), issuer
}

func verify(h *Holder, token string) (scope *Scope, err error) {
	done := make(chan struct{})
	h.Verify([]byte(token), "client:1", func(s *Scope, e error) {
		scope, err = s, e
		close(done)
	})
	<-done
	return scope, err
}

func mustVerify(t *testing.T, h *Holder, token string) *Scope {
	t.Helper()
	scope, err := verify(h, token)
	testkit.Must(t, err)
	return scope
}

func TestBadJWTsAreRefusedAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, issuer := withRules(t, "jwt i sub=s read")
		log, now := new(testkit.Output), time.Now().Unix()
		h.Configure(Options{Now: time.Now, Logger: slog.New(slog.NewTextHandler(log, nil))})
		with := func(claim string, value any) string { return issuer.Sign("s", jwttest.Claims{claim: value}) }
		good, stranger := strings.Split(issuer.Sign("s", nil), "."), jwttest.New(t, issuer.URL)
		header := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) + "." }
		forged := stranger.Sign("s", nil)
		stranger.Rotate()
		publicAsSecret := jose.SigningKey{Algorithm: jose.HS256, Key: issuer.KeySet()}
		for _, c := range []struct {
			token string
			want  error
		}{
			{with("exp", now), jwt.ErrExpired},
			{with("exp", nil), jwt.ErrNoExpiry},
			{with("exp", "never"), jwt.ErrMalformed},
			{with("nbf", now+61), jwt.ErrEarly},
			{header(`{"alg":"none"}`) + good[1] + ".", jwt.ErrUnsigned},
			{good[0] + "." + good[1] + ".", jwt.ErrSignature},
			{with("pad", strings.Repeat("x", jwt.BytesMax)), jwt.ErrTooLarge},
			{with("aud", []string{"other", "Ayder"}), errAudience},
			{with("aud", nil), errAudience},
			{with("iss", issuer.URL+"/"), errIssuer},
			{issuer.SignWith(publicAsSecret, "JWT", "s", nil), jwt.ErrAlgorithm},
			{header(`{"alg":"RS256","kid":"key-1"}`) + good[1] + "." + good[2], jwt.ErrAlgorithm},
			{header(`{"alg":"ES256","typ":"logout+jwt"}`) + good[1] + "." + good[2], jwt.ErrType},
			{forged, jwt.ErrSignature},
			{stranger.Sign("s", nil), jwt.ErrUnknownKey},
			{with("sub", "t"), errNoRule},
			{with("sub", ""), jwt.ErrSubject},
			{with("sub", "s\n"), jwt.ErrSubject},
			{with("sub", "s\xff"), jwt.ErrSubject},
			{with("sub", strings.Repeat("s", 256)), jwt.ErrSubject},
		} {
			if scope, err := verify(h, c.token); scope != nil || !errors.Is(err, c.want) || IsTemporary(err) {
				t.Errorf("want %v: %v", c.want, err)
			}
			if text := log.String(); !strings.Contains(text, c.want.Error()) || strings.Contains(text, "eyJ") {
				t.Errorf("want %q, and no token, in:\n%s", c.want, text)
			}
		}
		mustVerify(t, h, issuer.Sign("s", jwttest.Claims{"nbf": now + 60, "aud": []string{"other", "ayder"}}))
	})
}

func TestTheFirstRuleThatMatchesCounts(t *testing.T) {
	h, issuer := withRules(t, `
		jwt i sub=job:* kubernetes.io.namespace=shop read/shop.;name=jobs  # a comment
		jwt i groups="on%20call" verified=true admin;expires=2999-01-31T12:00:00Z
		jwt i scope=orders:read read=orders
		jwt i sub=* read=news,write/user.{sub}.,read=inbox/{sub};name=users`)
	onCall := jwttest.Claims{"groups": []string{"x", "on call"}, "verified": true}
	inShop := jwttest.Claims{"kubernetes.io": jwttest.Claims{"namespace": "shop"}}
	for want, token := range map[string]string{
		"jobs(job:1)@read/shop.": issuer.Sign("job:1", inShop),
		"#4(a)@admin":            issuer.Sign("a", onCall),
		"#5(a)@read=orders":      issuer.Sign("a", jwttest.Claims{"scope": "openid orders:read", "groups": "on call"}),

		"users(a.b)@write/user.a_2Eb.,read=inbox/a_2Eb,read=news": issuer.Sign("a.b", inShop),
	} {
		if got := mustVerify(t, h, token).Name(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestMistakesInTheLinesForJWTs(t *testing.T) {
	const issuers = "issuer i https://i.test audience=a\nissuer k https://k.test audience=a\n"
	for text, want := range map[string]string{
		"issuer x https://x.test":                               "want issuer",
		"issuer x https://x.test audience=a aud=b":              "want issuer",
		"issuer x https://x.test audience=a remote=r remote=s":  "want issuer",
		"issuer x http://x.test audience=a":                     "only at an https",
		"issuer x https://i.test audience=a":                    "of an earlier one",
		"issuer x x audience=a keys-file=absent":                "no such file",
		"jwt x sub=a read":                                      "no line before it",
		"jwt i read":                                            "want jwt",
		"jwt i sub=a read=b, write=c":                           "want jwt",
		"jwt i sub=a*b read":                                    "may end in *",
		"jwt i sub=a* read\njwt i sub=ab x=y write":             "would never count",
		"jwt i sub=* read/{sub}.":                               "must follow a fixed text",
		"jwt i sub=* read/u{sub}.":                              "must follow a fixed text",
		"jwt i sub=* read/u.{sub}":                              "the names of anna",
		"jwt i sub=* read/u.{sub}-":                             "the names of anna",
		"jwt i sub=* read/u.{sub}.{sub}.":                       "contains '{'",
		"jwt i sub=* read/u.{sub}.,read=u.vip.{sub}":            "overlap",
		"jwt i sub=* read/u.{sub}.\njwt k sub=* write/u.{sub}/": "overlap",
		"ticket-secret short":                                   "random characters",
		"ticket-secret \n":                                      "line 3: ticket-secret must be followed",
		"jwt @read\njwt i a=b read/u.{sub}.,write=u.{sub}":      "<nil>", // the first is the secret jwt
	} {
		_, err := parseLines(textfile.OS, strings.NewReader(issuers+text))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	if _, err := Parse(issuers); !strings.Contains(fmt.Sprint(err), "only in a file") {
		t.Error(err)
	}
}

func TestNoSubjectReachesAnothersNames(t *testing.T) {
	h, issuer := withRules(t, "jwt i sub=* read/u.{sub}.,read/u.{sub}/,read=u.{sub}")
	var all []Grants
	for _, subject := range []string{
		"ann", "anna", "Ann", "ann.", "ann.a", "ann/a", "ann_2Ea", "ann_5F2Ea", "ann%2Ea", "ann_", "ann-", ".", "..",
		"/", "*", "{sub}", "änn", "a\u0308nn", " ann", strings.Repeat("a", 255), strings.Repeat("a", 254),
		strings.Repeat(".", 255),
	} {
		own := mustVerify(t, h, issuer.Sign(subject, nil)).grants
		for _, other := range all {
			for i, g := range own {
				if other.AllowsName(Read, []byte(g.Name)) || own.AllowsName(Read, []byte(other[i].Name)) {
					t.Errorf("%s and %s overlap", own, other)
				}
			}
		}
		all = append(all, own)
	}
}

func TestAReloadJudgesVerifiedJWTsAgain(t *testing.T) {
	h, issuer := withRules(t, "jwt i sub=* read;rate=1/s")
	line, token := issuer.Line("i", true), issuer.Sign("ann", nil)
	scope := mustVerify(t, h, token)
	if h.Load().Remembered([]byte(token), time.Now()) != scope ||
		h.Load().Remembered([]byte(token), time.UnixMilli(int64(scope.ExpiresMs()))) != nil {
		t.Error("it is not remembered for just as long as it lasts")
	}
	renew := func(text string) (*Scope, error) {
		h.Swap(mustLines(t, text))
		return h.Load().Renew(scope)
	}
	scope.Limit().Take(1, 0)
	if s, err := renew(line + "jwt i sub=* write;rate=1/s"); err != nil || s.String() != "write" {
		t.Errorf("with new grants: %v, %v", s, err)
	}
	for subject, waits := range map[string]bool{"ann": true, "bob": false} {
		if wait := mustVerify(t, h, issuer.Sign(subject, nil)).Limit().Take(1, 0); (wait > 0) != waits {
			t.Errorf("with a new JWT, %s waits %v", subject, wait)
		}
	}
	for want, text := range map[error]string{
		errNoRule: line + "jwt i sub=bob read", errUnknown: "secret",
		jwt.ErrUnknownKey: jwttest.New(t, issuer.URL).Line("i", true) + "jwt i sub=* read",
	} {
		if _, err := renew(text); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	// Clients must not give up while the keys come from a new place, and have yet to be fetched.
	if _, err := renew(issuer.Line("i", false) + "jwt i sub=* read"); !IsTemporary(err) {
		t.Errorf("before the first fetch: %v", err)
	}
}

func TestTicketsOfJWTs(t *testing.T) {
	const rules = "jwt i sub=root admin\njwt i sub=* read/u.{sub}.\n"
	h, issuer := withRules(t, ticketSecretLine+rules)
	line, ann := issuer.Line("i", true), mustVerify(t, h, issuer.Sign("ann", nil))
	if ms, err := ann.TicketExpiry(0); err != nil || ms != ann.ExpiresMs() {
		t.Errorf("a ticket for ever lasts until %d, %v", ms, err)
	}
	ticket := ann.Ticket("GET /", 0)
	otherNode := NewHolder(mustLines(t, "secret\n"+line+rules+ticketSecretLine)).Load()
	got, _, err := otherNode.CheckTicket([]byte(ticket), "GET /")
	if err != nil || got.String() != "read/u.ann." || got.ExpiresMs() != ann.ExpiresMs() {
		t.Fatalf("%v, %v", got, err)
	}
	raw, err := base64.RawURLEncoding.DecodeString(ticket)
	testkit.Must(t, err)
	changed := [][]byte{raw[:len(raw)-1], raw[:ticketBytes], []byte(string(raw) + "a")}
	for i := range raw {
		changed = append(changed, append(append(raw[:i:i], raw[i]^1), raw[i+1:]...))
	}
	for _, other := range changed {
		if _, _, err := otherNode.CheckTicket(base64.RawURLEncoding.AppendEncode(nil, other), "GET /"); err == nil {
			t.Errorf("%q is accepted for %q", other, raw)
		}
	}
	for _, text := range []string{rules, ticketSecretLine + "jwt i sub=root admin", rules + "ticket-secret " + ticket} {
		if _, _, err := NewHolder(mustLines(t, line+text)).Load().CheckTicket([]byte(ticket), "GET /"); err == nil {
			t.Errorf("it is accepted with %q", text)
		}
	}
	h.Swap(mustLines(t, line+rules))
	if _, err := mustVerify(t, h, issuer.Sign("ann", nil)).TicketExpiry(0); err != errNoTicketSecret {
		t.Error(err)
	}
}

func TestTicketsOfTokensStayAsReleased(t *testing.T) {
	const released = "Ht3RXhKkCDkAAAAAAAAAAHZfHOd2p3yA6vSnCP8ZP9c"
	if got := Dev().Find([]byte("dev")).Ticket("GET /kv/n/k?", 0); got != released {
		t.Error(got)
	}
}

func TestAFloodKeepsNobodyElseWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, issuer := withRules(t, "jwt i sub=* read")
		h.Configure(Options{Now: time.Now, Logger: slog.New(slog.DiscardHandler), Memory: 128 << 20})
		known, bad := issuer.Sign("known", nil), []byte(jwttest.New(t, issuer.URL).Sign("s", nil))
		mustVerify(t, h, known)
		all := h.turns.Claim(nil)
		all.Resize(h.turns.Stats().Limit) // so that the flood comes at once
		var flood sync.WaitGroup
		began := time.Now()
		for range 500 {
			flood.Add(1)
			h.Verify(bad, "flood:1", func(_ *Scope, err error) {
				if err == nil || time.Since(began) < refusalDelay {
					t.Errorf("%v after %v", err, time.Since(began))
				}
				flood.Done()
			})
		}
		synctest.Wait()
		queued := h.turns.Stats().Waiting
		if q := h.queue.Stats(); q.Used > q.Limit/2+2*waitingBytes || queued < 10 {
			t.Errorf("%d wait, in %+v", queued, q)
		}
		fresh, before := []byte(issuer.Sign("new", nil)), 0
		h.now = func() time.Time { // each check asks once, and from here on only one runs at a time
			if h.Load().Remembered(fresh, time.Now()) == nil {
				before++
			}
			return time.Now()
		}
		h.Verify(fresh, "client:1", func(*Scope, error) {})
		synctest.Wait()
		all.Resize(h.turns.Stats().Limit - turnBytes)
		flood.Wait()
		synctest.Wait()
		if before > 2 {
			t.Errorf("another host's JWT was check number %d", before)
		}
		if h.Load().Remembered([]byte(known), time.Now()) == nil || len(h.memory.scopes.young) != 2 {
			t.Errorf("%d JWTs are remembered", len(h.memory.scopes.young))
		}
	})
}

func TestWhatIsRememberedIsBounded(t *testing.T) {
	r := recent[string, int]{bytesMax: 100}
	r.put("in use", 1, 10)
	for i := range 1000 {
		r.put(strconv.Itoa(i), i, 10)
		if r.get("in use") != 1 || len(r.young)+len(r.old) > 10 {
			t.Fatalf("after %d: %v and %v", i, r.young, r.old)
		}
	}
}
