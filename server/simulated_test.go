package server

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"ayder/aof/aoftest"
	"ayder/internal/health"
	"ayder/internal/slow"
	"ayder/server/config"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
)

func TestASimulatedServerReadsOnlyItsOwnDisk(t *testing.T) {
	t.Parallel()

	ca, disk := certstest.New(t), aoftest.NewMemFS(1)
	ca.Issue("a")
	for name, text := range map[string]string{
		"tokens": "dev", "key": strings.Repeat("k", 32), "routes": "rest main\n", "backup/README": "",
		"remotes": "main https://127.0.0.1:1 token-file=tokens ca=ca.crt\n",
	} {
		disk.Put(name, []byte(text))
	}
	certificates := map[string]string{"ca.crt": ca.File(), "a.crt": ca.CertFile("a"), "a.key": ca.KeyFile("a")}
	for name, path := range certificates {
		text, err := os.ReadFile(path)
		testkit.Must(t, err)
		disk.Put(name, text)
	}
	var ports [2]string
	for i := range ports {
		addr, err := testkit.FreeAddr()
		testkit.Must(t, err)
		_, ports[i], _ = strings.Cut(addr, ":")
	}
	c, err := config.Parse(strings.Fields(fmt.Sprintf(`%s --loops=1 --bearer-tokens-file=tokens --signing-key-file=key
		--remotes-file=remotes --routes-file=routes --cluster-name=main --backup-to=backup --backup-key-file=key
		--tls-listen=127.0.0.1:0 --tls-cert=a.crt --tls-key=a.key --ha-enabled --ha-node-id=a --ha-founder=a
		--ha-nodes=a:127.0.0.1:%s:1:%s --ha-tls --ha-tls-ca=ca.crt --ha-tls-cert=a.crt --ha-tls-key=a.key`,
		strings.Join(testkit.SmallLog, " "), ports[0], ports[1])), func(string) string { return "" })
	testkit.Must(t, err)
	log := new(testkit.Output)
	s, err := Open(Options{
		Config: c, Logger: slog.New(slog.NewTextHandler(log, nil)), FS: disk, Simulated: true,
		Fatal: func(err error) { t.Error(err) },
	})
	testkit.Must(t, err)
	ended := make(chan error)
	go func() { ended <- s.Serve() }()
	defer func() {
		s.Abort()
		testkit.Must(t, <-ended)
	}()

	s.Reload()
	if n := strings.Count(log.String(), ` reloaded"`); n != 6 {
		t.Errorf("%d of 6 secrets are reloaded: %s", n, log)
	}
	client := testkit.Connect(t, "127.0.0.1:"+ports[1])
	metrics := string(client.MustDo(t, "GET", "/metrics", "").Body)
	if strings.Contains(metrics, "\ngo_") || strings.Contains(metrics, "\nprocess_") {
		t.Error("the metrics are of the real process")
	}
	for _, f := range s.checkHost(0) {
		if f.State != health.Unknown && f.Check != "sync" {
			t.Errorf("the real machine is checked: %+v", f)
		}
	}
	if u := usage(s.o.root()); u != (slow.Usage{}) {
		t.Errorf("the slow log reads the real kernel: %v", u)
	}
}
