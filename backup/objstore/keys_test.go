package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
)

const plainKeys = "aws_access_key_id = id\naws_secret_access_key = se/cr+et=\n"

var keyFiles = map[string]string{
	"[default]\n" + plainKeys: "{id se/cr+et= }",
	"\uFEFF[ default ] # ours\r\n; old\r\n" + strings.ReplaceAll(plainKeys, "\n", " # new\r\n"): "{id se/cr+et= }",
	"[default]\n" + plainKeys + "aws_session_token: 't'\n[other]\naws_access_key_id = other":    "{id se/cr+et= t}",
	"export AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=\"se/cr+et=\"":                          "{id se/cr+et= }",

	"[other]\n" + plainKeys:                  "under [default]",
	"[default]\naws_access_key_id = id":      "needs aws_access_key_id and aws_secret_access_key",
	plainKeys + "aws_access_key_id = second": "a second aws_access_key_id in line 3",
	plainKeys + "aws_session_token = “t”":    "line 3",
	"\xff\xfe[\x00d\x00":                     "UTF-16",
}

func TestFilesOfKeys(t *testing.T) {
	for text, want := range keyFiles {
		if got := fmt.Sprint(parseKeys([]byte(text), "default")); !strings.Contains(got, want) {
			t.Errorf("%q: %s", text, got)
		}
	}
	if k, err := parseKeys([]byte("[default]\n[profile shop]\n"+plainKeys), "shop"); err != nil || k.id != "id" {
		t.Error(k, err)
	}
}

func FuzzParseKeys(f *testing.F) {
	for text := range keyFiles {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		k, err := parseKeys(text, "default")
		if err == nil && (k.id == "" || k.secret == "" || strings.ContainsAny(k.id+k.token, "\r\n\x00")) {
			t.Errorf("%q cannot sign a request", k)
		}
	})
}

func signerOf(r *http.Request) string {
	_, rest, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	id, _, _ := strings.Cut(rest, "/")
	return id
}

func TestAFileOfKeysMayChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Location{URL: "s3://logs", Endpoint: somewhere, CredentialsFile: filepath.Join(t.TempDir(), "keys")}
		_, err := Open(aof.OS(), l)
		mustSay(t, err, l.CredentialsFile)
		write := func(id string) {
			text := "[default]\naws_secret_access_key=s\naws_access_key_id=" + id
			testkit.Must(t, os.WriteFile(l.CredentialsFile, []byte(text), 0o600))
		}
		write("1")
		valid, meanwhile := "1", func() {}
		b := bucketOn(t, l, func(r *http.Request) (*http.Response, error) {
			meanwhile()
			if signerOf(r) != valid {
				return reply(403, s3Error("InvalidAccessKeyId"))
			}
			return reply(204, "")
		})
		testkit.Must(t, b.Delete(t.Context(), "f/1"))
		valid = "2"
		if err := b.Delete(t.Context(), "f/1"); err == nil || errors.Is(err, ErrUnavailable) {
			t.Errorf("with keys that are revoked: %v", err)
		}
		write("")
		if err := b.Delete(t.Context(), "f/1"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("with half a file: %v", err)
		}
		write("2")
		testkit.Must(t, b.Delete(t.Context(), "f/1"))
		valid, meanwhile = "3", func() { write("3") }
		testkit.Must(t, b.Delete(t.Context(), "f/1"))
	})
}

func withWebIdentity(t *testing.T, endpoint string) Location {
	t.Setenv("AWS_REGION", "") // the library looks at these itself
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "")
	l := Location{URL: "s3://logs", Endpoint: endpoint, Region: "eu-west-1", InstanceRole: true}
	l.WebIdentityFile = filepath.Join(t.TempDir(), "token")
	testkit.Must(t, os.WriteFile(l.WebIdentityFile, []byte("token"), 0o600))
	return l
}

func temporaryKeys(id int) (*http.Response, error) {
	return reply(200, fmt.Sprintf(`<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
		<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
		<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
		id, time.Now().Add(time.Hour).Format(time.RFC3339)))
}

func TestAWebIdentityGoesToTheProviderOfTheStore(t *testing.T) {
	for _, c := range []struct{ endpoint, sts, want string }{
		{"", "", "https://sts.eu-west-1.amazonaws.com"},
		{somewhere, "", somewhere},
		{somewhere, "https://sts.test", "https://sts.test"},
	} {
		l := withWebIdentity(t, c.endpoint)
		l.STSEndpoint = c.sts
		synctest.Test(t, func(t *testing.T) {
			var asked []string
			b := bucketOn(t, l, func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodPost {
					asked = append(asked, r.URL.String())
					return temporaryKeys(len(asked))
				} else if signerOf(r) == "1" {
					return reply(400, s3Error("ExpiredToken"))
				}
				return reply(204, "")
			})
			testkit.Must(t, errors.Join(b.Delete(t.Context(), "f/1"), b.Delete(t.Context(), "f/1")))
			if len(asked) != 2 || asked[0] != c.want {
				t.Errorf("%v: %v", c, asked)
			}
		})
	}
}

func TestWhichFailuresOfARoleAreTransient(t *testing.T) {
	l := withWebIdentity(t, somewhere)
	for name, c := range map[string]struct {
		roundTripFunc roundTripFunc
		transient     bool
	}{
		"busy":    {always(503, ""), true},
		"stalled": {atSpeed(0), true},
		"denied":  {always(403, s3Error("AccessDenied")), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := bucketOn(t, l, c.roundTripFunc).Delete(t.Context(), "f/1")
			mustSay(t, err, "role's credentials")
			if errors.Is(err, ErrUnavailable) != c.transient {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
