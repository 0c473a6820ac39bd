package pemfile_test

import (
	"os"
	"strings"
	"testing"

	"ayder/internal/pemfile"
	"ayder/internal/textfile"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
)

func TestChainsAreReadAsPeopleSaveThem(t *testing.T) {
	ca, path := certstest.New(t), t.TempDir()+"/all.pem"
	ca.Issue("a")
	read := func(path string) string {
		text, err := os.ReadFile(path)
		testkit.Must(t, err)
		return string(text)
	}
	leaf := read(ca.CertFile("a"))
	issuer := read(ca.File())
	key := read(ca.KeyFile("a"))
	all := leaf + issuer + key
	for name, tt := range map[string]struct {
		text           string
		chain, damaged int
	}{
		"plain":         {all, 2, 0},
		"marks":         {"\uFEFF" + leaf + "\uFEFF" + issuer + "\uFEFF" + key, 2, 0},
		"CR":            {strings.ReplaceAll(all, "\n", "\r"), 2, 0},
		"UTF-16":        {"\xff\xfe" + strings.Join(strings.Split(all, ""), "\x00") + "\x00", 2, 0},
		"joined":        {strings.TrimSpace(leaf) + strings.TrimSpace(issuer) + key, 2, 0},
		"indented":      {leaf + "  " + strings.ReplaceAll(issuer, "\n", "\n  ") + key, 2, 0},
		"one line":      {strings.ReplaceAll(all, "\n", " "), 2, 0},
		"from JSON":     {`"` + strings.ReplaceAll(all, "\n", `\n`) + `"`, 2, 0},
		"commented out": {leaf + key + "# " + strings.ReplaceAll(strings.TrimSpace(issuer), "\n", "\n# "), 1, 0},
		"cut off":       {leaf + key + issuer[:200], 1, 1},
		"short of text": {leaf + key + issuer[:100] + issuer[104:], 2, 1},
	} {
		testkit.Must(t, os.WriteFile(path, []byte(tt.text), 0o600))
		text, _ := pemfile.Read(textfile.OS, path)
		pair, err := pemfile.KeyPair(textfile.OS, path, path)
		if err != nil || len(pair.Certificate) != tt.chain || pemfile.Damaged(text) != tt.damaged {
			t.Errorf("%s: %d certificates, %d damaged, %v", name, len(pair.Certificate), pemfile.Damaged(text), err)
		}
	}
}
