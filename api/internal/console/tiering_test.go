package console_test

import (
	"fmt"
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

func TestTheTieringPanel(t *testing.T) {
	p, dir := newTab(t), t.TempDir()
	s := servertest.Start(t, servertest.Options{Env: tokens, Args: []string{"--tier-to", dir}})
	calls(t, s, `POST /broker/topics {"name":"t","partitions":2,"max_bytes":1000000}
		POST /broker/topics/t/produce?partition=0 a
		POST /broker/topics/t/produce?partition=1 b
		PUT /broker/topics/t/tier {"upload_ms":1,"local_bytes":1000000}`)
	p.open(s.Addr, "dev", "#/topics/t")
	p.until(`/Uploaded\s+2 messages/.test(document.body.innerText)`)
	for button, target := range map[string]string{"Change what stays on disk": "/tier", "Change retention": ""} {
		p.press(button)
		p.until(`[...document.querySelectorAll("dialog input")].some((i) => i.value === "0.954")`)
		p.press("Save")
		p.saved()
		mustSay(t, s, "/broker/topics/t"+target, `_bytes":1000000`)
	}
	p.press("Change the interval")
	p.fill("Upload within (minutes)", "2")
	p.press("Save")
	p.sees("within 2 min")
	mustSay(t, s, "/broker/topics/t/tier", `"upload_ms":120000,"local_bytes":1000000`)

	testkit.Must(t, s.Stop())
	testkit.Must(t, os.Rename(dir, dir+"-old"))
	testkit.Must(t, os.Mkdir(dir, 0o700))
	s.Start()
	p.open(s.Addr, "dev", "#/topics/t")
	p.press("Resume tiering")
	p.sees("It is paused, because the store lacks")
	p.press("Resume")
	p.until(`/State\s+running/.test(document.body.innerText)`)
	p.mustBeClean()
}

func TestLocalMessagesAreShownWithoutTheStore(t *testing.T) {
	p := newTab(t)
	s := servertest.New(t, servertest.Options{Env: tokens, Args: []string{"--tier-to", servertest.TierDir}})
	store := s.UseFaultyTierStore()
	s.Start()
	post(t, s, "/broker/topics", `{"name":"t","partitions":8}`)
	for partition := range 8 {
		post(t, s, fmt.Sprintf("/broker/topics/t/produce?partition=%d", partition), "old")
	}
	s.Evict(t, "t")
	post(t, s, "/broker/topics/t/produce?partition=3", "new")
	testkit.Must(t, s.Kill()) // which empties the cache
	s.Start()
	store.Fail()
	p.open(s.Addr, "dev", "#/messages/t")
	p.lists("3/1")
	post(t, s, "/broker/topics/t/produce?partition=5", "newer")
	p.lists("5/1 3/1")
	p.sees("The tier store could not be read, so this leaves out 8 messages.")
	store.Heal()
	testkit.Eventually(t, "the store is read again", func() bool {
		s.Pass(time.Second)
		r, err := s.Connect(t).Post("/broker/search", []byte(`{"topic":"t"}`))
		return err == nil && r.Status == 200
	})
	p.press("Search")
	p.sees("Live: 10 messages")
	p.until(`!document.body.innerText.includes("leaves out")`)
	p.mustBeClean()
}
