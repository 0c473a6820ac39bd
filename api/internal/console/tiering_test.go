package console_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestTieringInTheConsole(t *testing.T) {
	p, dir := newTab(t), t.TempDir()
	s := servertest.Start(t, servertest.Options{Env: tokens, Args: []string{"--tier-to", dir}})
	post(t, s, "/broker/topics/orders/produce?partition=0", "v")
	p.open(s.Addr, "dev", "#/topics/orders")
	p.sees("Off: messages are not uploaded.")

	p.press("Change tiering")
	p.fill("Upload within (minutes)", "90")
	p.sees("unencrypted")
	p.press("Start")
	p.sees("orders is now tiered.")
	p.sees("1 message, the oldest for")
	p.sees(dir + "/orders/")

	s.Connect(t).MustDo(t, "PUT", "/broker/topics/orders/tier", `{"upload_ms":1}`)
	p.sees("1, with")
	p.press("Change tiering")
	p.sees("The files stay")
	p.press("Stop")
	p.sees("Off: messages are not uploaded.")
	p.sees(dir + "/orders/")

	s.Connect(t).MustDo(t, "PUT", "/broker/topics/orders/tier", `{"upload_ms":1}`)
	p.sees("No limit: nothing is evicted.")
	p.press("Change what stays on disk")
	p.fill("Keep on disk for (hours)", "0.0001")
	p.sees("only copy: backups leave them out")
	p.press("Save")
	p.sees("only in the store")
	p.sees("of it local")
	p.press("Change tiering")
	p.sees("must stay tiered")
	p.mustBeClean()

	files, _ := filepath.Glob(dir + "/orders/*/*/*.parquet")
	testkit.Must(t, os.Remove(files[0]))
	s.Pass(25 * time.Hour)
	p.open(s.Addr, "dev", "#/topics/orders")
	p.sees("gone for good: ayder topic tier orders --give-up day=")
}
