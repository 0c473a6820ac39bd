package auth

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"ayder/test/testkit"
)

const uuid = "6e74172b-be56-4843-9ff4-e66a39bb12e3"

func TestAWrappedLineIsReportedAndIsNoToken(t *testing.T) {
	for _, line := range []string{
		"expires=2030-01-31", ";expires=2030-01-31T12:00:00Z", "Expires=never", "expiry=2030-01-31", "name=billing",
		"rate=1000/s;burst=2000", `"daily=5M"`, "keys-file=/etc/ayder/keys.json", "remote=k8s", "audience=ayder",
		"write=shop.eu.invoices", ",read/shop.", "read+write+admin", "read+write/user.{sub}.", "read;name=a",
		"https://login.example.com", "sub=billing", "  groups=operators", "\tadmin", "  name=a\n  scope=logs",
		"+write", ",admin", "read+", "Read+Write", "=shop.orders", "api://ayder", "file:///etc/ayder/keys.json",
		"issuer=https://login.example.com", "keyfile=/etc/ayder/keys.json", "expires:2030-01-31", ";ttl=90d",
		"aud=ayder", "prefix=shop.", "read,write=orders", "read;", "aud-fallback=client_id",
		"read;Expires=2030-01-31", "read;expires:2030-01-31", "read;expires_at=2030-01-31", "read+write;expires=",
		"read;expires", "read;rate-limit=100/s", "expiry=2030-01-31T12:00:00+01:00;name=a",
		"notValidAfter=2030-01-31", "TOKEN_EXPIRATION_DATE=2030-01-31", "Expiration-Date:2030-01-31;",
		"exp1res=2030-01-31", "expires2=2030-01-31.", "Key-Url=https://login.example.com/keys",
		"expirationdate=2030-01-31,read/shop.", "expiry=2030-01-31;Rate-Limit=5/s", "public_keys_file=./etc/keys.json",
		"issuerURL=https://login.example.com", "OIDCIssuer=https://login.example.com", "validUntilUTC=2030-01-31",
		"oauth2_issuer=https://login.example.com", "auth0-jwks-url=https://login.example.com/keys",
		"OIDC_issuer=https://login.example.com", "k8s_keys_file=/etc/ayder/keys.json", "expires_at_UTC=2030-01-31",
		"expiry=2030-01-31;ttl2=5", "expiry=2030-01-31;maxQPS=5", "expiry=2030-01-31,shop.orders",
		"admin=CustomerOrderEventsV2", "read=ProdEuWest1K8sLogsV2", "write=orderprocessingdlq",
		"read=ORDERS_EU_WEST_1_DLQ_V2", "read=k8s-eu-w1-db-cdc-v2-dlq", "name=billing-service-prod-eu1",
		"read=user." + uuid, "write=tenant-" + uuid, "read=" + uuid + "-inbox", "read/" + uuid, "  admin=" + strong,
		"read=" + strong + ",write=b", "read=" + strong + ";name=a", "expires=2030-01-31T12:00:00+01:00",
		"audience=" + strong, "sub=" + uuid, "https://login.example.com/" + uuid, "rate=1000/s;burst=2000;daily=5M",
		"view=news", "group=billing", ",group/shop.", "view=orders,group=billing,write=invoices;name=billing",
		"view+write+group/user.{sub}.,view=news;name=users;rate=10/s", "write+group/shop.", "+group", "  view",
		"read=" + uuid, "admin=" + uuid, "name=" + uuid, "write=507f1f77bcf86cd799439011", "admin=9F86D081884C7D65",
		"admin=01ARZ3NDEKTSV4RRFFQ69G5FAV", "read=0ujtsYcgvSTl8PAuAdqWYSMnLOv", "read+admin=V1StGXR8_Z5jdHi6B-myT",
	} {
		tokens, err := parseLines(nil, strings.NewReader(strong+"@read\n"+line+"\n"))
		testkit.Must(t, err)
		if w := tokens.Warnings(); len(w) != 1 || w[0].Position != 2 || w[0].Harm != Ineffective {
			t.Errorf("%q: %v", line, w)
		}
		if tokens.size() != 1 || tokens.Find([]byte(strong)) == nil {
			t.Errorf("%q: %v", line, tokens)
		}
	}
}

func TestAFileOfOnlyAFragmentLoadsAndAdmitsNobody(t *testing.T) {
	tokens, err := parseLines(nil, strings.NewReader("name=a\n"))
	if err != nil || tokens.size() != 0 {
		t.Errorf("%v, %v", tokens, err)
	}
}

func TestSecretsThatResembleFragmentsWork(t *testing.T) {
	for _, file := range []string{
		"a@read\n  c2VjcmV0cw==", "a\n  abcdefghijk=", "a@read\n  key=" + strong,
		"a@read\ncorrect=horse-battery", "a\nadmin",
		"  a\n  admin", "  admin", "a@read\nreader/" + strong, "a@read\nname=" + strong + "@read+write+admin",
		"a@read\n  key=9f86d081884c7d659a2feaa0c55ad015", "admin;" + strong, "read," + strong, "prefix=" + strong,
		"+abcdefghij=", "=" + strong, "key=/" + strong,
		"ci:2026-11-01:" + strong, "prod=2026-11-01-" + strong,
		"viewer=" + strong, "daily=" + uuid, "daily=9f86d081884c7d65", "read=p#9Lx!2vQ&7z^Rm4",
		"read+write=n4bQgYhMfWWaL+qgxVrQFaO/TxsC4Is0V1sFbDCwCgg=",
	} {
		tokens, err := parseLines(nil, strings.NewReader(file))
		testkit.Must(t, err)
		for line := range strings.FieldsSeq(file) {
			if secret, _, _ := strings.Cut(line, "@"); tokens.Find([]byte(secret)) == nil {
				t.Errorf("%q: %s does not work", file, secret)
			}
		}
	}
}

func TestARandomSecretMayHaveADateAPathOrAURL(t *testing.T) {
	const lower, digits = "abcdefghijklmnopqrstuvwxyz", "0123456789"
	upper := strings.ToUpper(lower)
	secrets := []string{uuid, "correct-horse-battery-staple"}
	random := rand.New(rand.NewPCG(1, 2))
	for _, alphabet := range []string{
		digits, digits + "abcdef", lower, lower + upper, upper + "234567", lower + upper + digits + "-_",
	} {
		for size := 16; size < 48; size++ {
			var secret []byte
			for range size {
				secret = append(secret, alphabet[random.IntN(len(alphabet))])
			}
			secrets = append(secrets, string(secret))
		}
	}
	for _, form := range []string{
		"%s:2026-11-30", "%s=2026-11-30", "ci-%s:2026-11-30T12:00:00Z", "%s:2026-11-30;ci", "ci:2026-11-30;%s",
		"ci=2026-11-30,%s", "%s=/srv/shop", "%s=https://shop.example.com",
	} {
		for _, secret := range secrets {
			line := fmt.Sprintf(form, secret)
			if mustLines(t, strong+"@read\n"+line).Find([]byte(line)) == nil {
				t.Errorf("%s does not work", line)
			}
		}
	}
}

func TestARandomSecretMayHaveALabel(t *testing.T) {
	for _, label := range []string{"admin=", "ADMIN=", "name=", "daily="} {
		for _, value := range []string{
			strong, "n4bQgYhMfWWaL+qgxVrQFaO/TxsC4Is0V1sFbDCwCgg=", "x7Kq-2Vd_9mPzR4tYw8LbN",
			"T6DNBAMIJR6WLGRP5KQMKWWQCW", "k2x9vq7mzt4hw8rj3npd", "p#9Lx!2vQ&7z^Rm4",
		} {
			tokens := mustLines(t, strong+"@read\n"+label+value)
			if w := tokens.Warnings(); tokens.Find([]byte(label+value)) == nil || len(w) != 1 || w[0].Harm != Harmless {
				t.Errorf("%s%s: %v", label, value, w)
			}
		}
	}
}

func TestAGrantAmongARulesConditionsIsReported(t *testing.T) {
	for word, want := range map[string]int{
		"read=orders": 1, "read+write=a,read/b.": 1, "expires=2030-01-31": 1, "rate=10/s": 1,
		"admin=true": 0, `read="orders"`: 0, "name=ann": 0, "scope=read": 0,
	} {
		got := warningsOf(t, "issuer i https://i.test audience=a\njwt i sub=a "+word+" write=invoices\n")
		if len(got) != want || (want == 1 && got[0].Harm != Ineffective) {
			t.Errorf("%s: %v", word, got)
		}
	}
}
