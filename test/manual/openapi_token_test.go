package manual

import (
	"os"
	"path/filepath"
	"strings"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// token describes a JWT. Its rule needs a file of tokens, and so a server of its own.
func (d *documentTest) token() {
	issuer, path := jwttest.New(d, "i"), filepath.Join(d.TempDir(), "tokens")
	lines := "dev@read+write+admin\n" + issuer.Line("i", true) + "jwt i sub=* read=orders,write/shop.;rate=10/s\n" +
		"ticket-secret 0123456789abcdefghijklmnop\n"
	testkit.Must(d, os.WriteFile(path, []byte(lines), 0o600))
	first := d.c
	defer func() { d.c = first }()
	d.c = servertest.Start(d, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS_FILE=" + path}}).Connect(d)
	d.c.Header = strings.Replace(d.c.Header, "Bearer dev", "Bearer "+issuer.Sign("s", nil), 1)
	d.call(documentCall{200, "GET", "/broker/token", "", ""})
	d.call(documentCall{200, "POST", "/broker/tickets", `{"url":"/kv/orders/k","ttl_ms":0}`, ""})
}
