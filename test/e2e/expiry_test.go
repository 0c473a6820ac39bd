package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/internal/certs/authority"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// expiryNotice is how long before a certificate expires the warnings start.
const expiryNotice = 30 * 24 * time.Hour

// httpsArgs are the flags of a server that shows the certificate "server" in dir.
func httpsArgs(t *testing.T, dir string) []string {
	return []string{
		"--tls-cert", authority.CertFile(dir, "server"), "--tls-key", authority.KeyFile(dir, "server"),
		"--tls-listen", freeAddr(t),
	}
}

// mustExpireIn checks the gauge, to the hour, and waits for a warning that has these words.
func mustExpireIn(t *testing.T, s *proc.Server, use string, hours time.Duration, words string) {
	t.Helper()
	r, err := s.Connect(t).Get("/metrics")
	m := regexp.MustCompile(`ayder_certificate_expiry_timestamp_seconds{use="` + use + `"} (\S+)`).FindSubmatch(r.Body)
	if m == nil {
		t.Fatalf("no gauge for %s: %v", use, err)
	}
	end, _ := strconv.ParseFloat(string(m[1]), 64)
	if left := time.Until(time.Unix(int64(end), 0)); left.Round(time.Hour) != hours*time.Hour {
		t.Errorf("%s expires in %v, want %d hours", use, left, hours)
	}
	if err := s.WaitLog(words+`: renew it and send SIGHUP" use=`+use, testkit.HangGuard); err != nil {
		t.Error(err)
	}
}

func TestExpiryOfTheHTTPSCertificateIsTold(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, err := authority.Create(dir, 3*expiryNotice, false)
	must(t, err)
	expired(t, a, "server")
	s := runSmall(t, proc.Options{Args: httpsArgs(t, dir)})
	mustExpireIn(t, s, "https", -2, "has expired")
	for _, valid := range []time.Duration{expiryNotice + time.Hour, 5 * time.Hour} {
		issue(t, a, "server", time.Now(), valid)
		hangUp(t, s, tookHTTPS)
	}
	mustExpireIn(t, s, "https", 5, "expires soon")
	if n := strings.Count(s.Log(), "expires soon"); n != 1 {
		t.Errorf("%d warnings, but only one certificate had less than a month", n)
	}
}

func TestExpiryOfANodesCertificatesIsTold(t *testing.T) {
	t.Parallel()
	g, _ := securedGroup(t)
	g.start(g.nodes...)
	mustExpireIn(t, g.nodes[1].Server, "node", 23, "expires soon")
	mustExpireIn(t, g.nodes[1].Server, "authority", 48, "expires soon")
}
