package certs

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/internal/authority"
)

// certs runs the command, and returns what it prints.
func certs(args ...string) (string, error) {
	f := flag.NewFlagSet("certs", flag.ContinueOnError)
	issue := Command(f)
	if err := f.Parse(args); err != nil {
		return "", err
	}
	var out strings.Builder
	err := issue(f.Args(), &out)
	return out.String(), err
}

func mustCerts(t *testing.T, args ...string) string {
	t.Helper()
	out, err := certs(args...)
	if err != nil {
		t.Fatalf("%v: %v", args, err)
	}
	return out
}

// mustFail wants an error with a text, and not one of usage.
func mustFail(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, err := certs(args...); err == nil || !strings.Contains(err.Error(), want) || errors.As(err, new(UsageError)) {
		t.Errorf("%v: got %#v, want a failure with %q", args, err, want)
	}
}

func leaf(t *testing.T, dir, id string) tls.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(authority.CertFile(dir, id), authority.KeyFile(dir, id))
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

func TestCertificatesAreMade(t *testing.T) {
	dir := t.TempDir() + "/made"
	out := mustCerts(t, "-dir", dir, "node1=127.0.0.1,localhost", "node2=[::1]", "node3")
	if strings.Count(out, "\n") != 4 || !strings.HasPrefix(out, "created the CA \"Ayder cluster ") {
		t.Fatal(out)
	}
	first := leaf(t, dir, "node1").Leaf
	if !slices.Equal(first.DNSNames, []string{"node1", "localhost"}) || len(first.IPAddresses) != 1 ||
		first.Subject.CommonName != "node1" {
		t.Errorf("%v %v", first.DNSNames, first.IPAddresses)
	}
	if second := leaf(t, dir, "node2").Leaf; len(second.IPAddresses) != 1 || second.IPAddresses[0].String() != "::1" {
		t.Errorf("%v", second.IPAddresses)
	}
	if left := time.Until(first.NotAfter); left < 824*day || left > 825*day {
		t.Errorf("valid for %v", left)
	}
}

func TestNodesAreAddedLater(t *testing.T) {
	dir := t.TempDir()
	mustCerts(t, "-dir", dir, "node1=127.0.0.1")
	if out := mustCerts(t, "-dir", dir, "node4=127.0.0.1"); !strings.HasPrefix(out, "using the CA") {
		t.Error(out)
	}
	if issuer := leaf(t, dir, "node4").Leaf.Issuer.String(); issuer != leaf(t, dir, "node1").Leaf.Issuer.String() {
		t.Errorf("signed by %s", issuer)
	}
}

func TestReplacingIsAskedFor(t *testing.T) {
	dir := t.TempDir()
	mustCerts(t, "-dir", dir, "node1", "node2")
	old := leaf(t, dir, "node1").Leaf
	mustFail(t, "; --renew replaces it", "-dir", dir, "node1")
	if !leaf(t, dir, "node1").Leaf.Equal(old) {
		t.Error("replaced")
	}
	mustCerts(t, "-dir", dir, "-renew", "node1")
	if leaf(t, dir, "node1").Leaf.Equal(old) {
		t.Error("not renewed")
	}
	out := mustCerts(t, "-dir", dir, "-new-ca", "node1")
	if !strings.HasPrefix(out, "created the CA") || leaf(t, dir, "node1").Leaf.Issuer.String() == old.Issuer.String() {
		t.Error(out)
	}
	if err := os.Remove(dir + "/ca.key"); err != nil {
		t.Fatal(err)
	}
	mustFail(t, "ca.key: no such file or directory; --new-ca replaces it", "-dir", dir, "node5")
}

func TestExpiredOnesCanBeMade(t *testing.T) {
	dir := t.TempDir()
	out := mustCerts(t, "-dir", dir, "-from", "2020-02-01", "-days", "2", "node1")
	l := leaf(t, dir, "node1").Leaf
	if l.NotAfter.Format(time.DateOnly) != "2020-02-03" || !strings.Contains(out, "valid until 2020-02-03") {
		t.Errorf("%s %v", out, l.NotAfter)
	}
	if _, err := authority.Open(dir); err != nil {
		t.Errorf("the authority: %v", err)
	}
	dir = t.TempDir()
	mustCerts(t, "-dir", dir, "-ca-days", "3", "node1")
	if l := leaf(t, dir, "node1").Leaf; time.Until(l.NotAfter) > 3*day {
		t.Errorf("outlives its authority: %v", l.NotAfter)
	}
}

func TestWrongUsage(t *testing.T) {
	dir := t.TempDir() + "/none"
	for _, tt := range []struct{ args, want string }{
		{"", "want --dir DIR and nodes"},
		{"-dir " + dir, "want --dir DIR and nodes"},
		{"node1", "want --dir DIR and nodes"},
		{"-dir " + dir + " -days 0 node1", "want --dir DIR and nodes"},
		{"-dir " + dir + " -from yesterday node1", "--from yesterday: want an age"},
		{"-dir " + dir + " node1=", `node1=: node node1: host "" is neither`},
		{"-dir " + dir + " node1 =127.0.0.1", `=127.0.0.1: node id ""`},
		{"-dir " + dir + " node1=a Node1=b", "node Node1 is given twice"},
		{"-dir " + dir + " ca=127.0.0.1", `ca=127.0.0.1: node id "ca"`},
	} {
		out, err := certs(strings.Fields(tt.args)...)
		if !errors.As(err, new(UsageError)) || out != "" || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: %s %v", tt.args, out, err)
		}
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("something was made")
	}
	mustFail(t, "/dev/null/x", "-dir", "/dev/null/x", "node1")
}

// Compose runs the command at every start of the cluster.
func TestTheComposeCommandCanBeRepeated(t *testing.T) {
	text, err := os.ReadFile("../../../deploy/compose-cluster.yml")
	if err != nil {
		t.Fatal(err)
	}
	var args []string
	_, command, _ := strings.Cut(string(text), "command:")
	if err := json.NewDecoder(strings.NewReader(command)).Decode(&args); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	up := func(args ...string) string {
		t.Helper()
		mustCerts(t, append([]string{"-dir", dir}, args...)...)
		return leaf(t, dir, "node1").Leaf.SerialNumber.String()
	}
	if first := up(args...); up(args...) != first {
		t.Error("a good certificate was replaced")
	}
	up("-keep", "node1=10.0.0.1")
	for name, spoil := range map[string][]string{
		"that expires soon":    {"-renew", "-days", "20", "node1=10.0.0.1"},
		"for another host":     {"-renew", "node1=elsewhere"},
		"of another authority": {"-new-ca", "node2"},
	} {
		if bad := up(spoil...); up("-keep", "node1=10.0.0.1") == bad {
			t.Errorf("a certificate %s was kept", name)
		}
	}
}
