package auth

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"ayder/internal/jwt"
	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// mockIssuers have the URLs, the paths of the keys and the claims of the issuers in the guide.
var mockIssuers = map[string]struct {
	url, keysAt string
	claims      jwttest.Claims
}{
	"Keycloak": {"HOST/realms/shop", "certs", jwttest.Claims{"aud": []string{"ayder", "account"}, "azp": "billing"}},
	"Entra ID": {"HOST/TENANT/v2.0", "keys", jwttest.Claims{"aud": "API_CLIENT_ID", "roles": []string{"Billing"}}},
	"Entra ID v1": {
		"HOST/TENANT/", "TENANT/discovery/keys?appid=API_CLIENT_ID",
		jwttest.Claims{"aud": "api://ayder", "appid": "CLIENT_ID"},
	},
	"Cognito": {"HOST/POOL", "keys", jwttest.Claims{"aud": nil, "client_id": "CLIENT_ID", "scope": "a ayder/billing"}},
	"Auth0":   {"HOST/", "keys", jwttest.Claims{"aud": "https://ayder.example.com", "sub": "CLIENT_ID@clients"}},
	"Google":  {"HOST", "oauth2/v3/certs", jwttest.Claims{"email": "billing@PROJECT.iam.gserviceaccount.com"}},
	"SPIFFE":  {"HOST", "", jwttest.Claims{"aud": []string{"ayder"}, "sub": "spiffe://example.com/billing"}},

	"IdentityServer": {"HOST", "keys", jwttest.Claims{"sub": nil, "client_id": "billing"}},
	"Kubernetes":     {"HOST", "openid/v1/jwks", jwttest.Claims{"sub": "system:serviceaccount:shop:billing"}},
}

func TestTheGuidesLinesForIssuers(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guide/authentication.md")
	testkit.Must(t, err)
	rows := regexp.MustCompile("(?m)^\\| ([\\w ]+) \\| `https://[^/ ]+(.*?)` \\| `(.*?)` \\| "+
		"(?:The remote is `https://[^/]+(.*?)`)?").FindAllStringSubmatch(string(guide), -1)
	if len(rows) != len(mockIssuers) {
		t.Fatalf("%d rows", len(rows))
	}
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	for _, row := range rows {
		name, line := row[1], row[2] // The hosts are cut off, and the mock's takes their place.
		condition, remotePath := row[3], row[4]
		mock, s := mockIssuers[name], httptest.NewUnstartedServer(nil)
		host := "http://" + s.Listener.Addr().String()
		issuer, keysURL := jwttest.New(t, strings.Replace(mock.url, "HOST", host, 1)), host+"/"+mock.keysAt
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch host + r.RequestURI {
			case strings.TrimSuffix(issuer.URL, "/") + "/.well-known/openid-configuration":
				fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, issuer.URL, keysURL)
			case keysURL:
				issuer.ServeHTTP(w, r)
			}
		})
		s.Start()
		t.Cleanup(s.Close)
		bundle := strings.Replace(string(issuer.KeySet()), `"kty"`, `"use":"jwt-svid","kty"`, 1)
		line = strings.Replace(line, "bundle.json", write(bundle), 1)
		h := NewHolder(mustLines(t, "issuer i "+host+line+"\njwt i "+condition+" read"))
		h.fetcher.Remotes, err = remote.Open(textfile.OS,
			write(fmt.Sprintf("keys %s\nkubernetes %[1]s", host+remotePath)))
		testkit.Must(t, err)
		if _, err := verify(h, issuer.Sign(uuid, mock.claims)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := h.fetcher.Remotes.Find("keys"); (err != nil) != strings.Contains(remotePath, "?") {
			t.Errorf("%s: as a remote for push or links: %v", name, err)
		}
	}
}

func TestFallbacksAndAudiencesCountForTheirLineAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer := jwttest.New(t, "i")
		web := issuer.Line("web", true)
		app := strings.NewReplacer(" web ", " app ", "=ayder", "=app aud-fallback=cid sub-fallback=cid").Replace(web)
		h := NewHolder(mustLines(t, web+app+`
			jwt app sub=* read/u.{sub}.;name=app
			jwt app cid=app write;name=service
			jwt app cid=* read/u.{sub}.
			jwt web cid=* read/u.{sub}.;name=web`))
		for _, c := range []struct {
			claims jwttest.Claims
			name   string
			err    error
		}{
			{jwttest.Claims{"aud": nil, "cid": "app"}, "app(ann)@read/u.ann.", nil},
			{jwttest.Claims{"aud": nil, "cid": "ayder"}, "", errAudience},
			{jwttest.Claims{"aud": "other", "cid": "app"}, "", errAudience},
			{jwttest.Claims{"aud": "app", "sub": nil, "cid": "app"}, "service(cid=app)@write", nil},
			{jwttest.Claims{"aud": "app", "sub": nil, "cid": "ann"}, "", jwt.ErrSubject},
			{jwttest.Claims{"aud": "app", "sub": "", "cid": "app"}, "", jwt.ErrSubject},
			{jwttest.Claims{"sub": nil, "cid": "app"}, "", jwt.ErrSubject},
			{jwttest.Claims{"aud": []string{"app", "ayder"}, "cid": "x"}, "web(ann)@read/u.ann.", nil},
			{jwttest.Claims{"aud": []string{"app", "ayder"}}, "app(ann)@read/u.ann.", nil},
			{nil, "", errNoRule},
		} {
			if scope, err := verify(h, issuer.Sign("ann", c.claims)); scope.Name() != c.name || !errors.Is(err, c.err) {
				t.Errorf("%v: %s, %v", c.claims, scope.Name(), err)
			}
		}

		otherKeys := strings.Replace(jwttest.New(t, "i").Line("app", true), "=ayder", "=app", 1)
		h.Swap(mustLines(t, web+otherKeys+"jwt app sub=* read"))
		_, err := verify(h, issuer.Sign("ann", jwttest.Claims{"aud": []string{"app", "ayder"}}))
		if !errors.Is(err, errNoRule) {
			t.Errorf("the rule of a line with other keys: %v", err)
		}
	})
}
