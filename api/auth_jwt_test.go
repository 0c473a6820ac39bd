package api

import (
	"os"
	"path/filepath"
	"testing"

	"ayder/internal/auth"
	"ayder/internal/textfile"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// acceptingJWTs returns an issuer, and the settings with which its JWTs have a scope beside these lines of tokens.
func acceptingJWTs(t *testing.T, lines, scope string) (*jwttest.Issuer, func(*settings)) {
	issuer, path := jwttest.New(t, "i"), filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(path, []byte(lines+issuer.Line("i", true)+"jwt i sub=* "+scope), 0o600))
	tokens, err := auth.ParseFile(textfile.OS, path)
	testkit.Must(t, err)
	return issuer, func(o *settings) { o.Tokens = auth.NewHolder(tokens) }
}
