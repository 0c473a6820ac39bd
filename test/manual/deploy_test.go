package manual

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/authority"
	"ayder/server/config"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
	"ayder/test/testkit/proc"
)

// What is in deploy/ beside the scripts of the cluster: dashboards and alerts name only metrics that a server has;
// rules, configurations and container files are read by the programs that they are for, where those are installed.

var (
	metricName   = regexp.MustCompile(`\b(?:ayder|ramforge|process)_[a-z0-9_]+`)
	metricSuffix = regexp.MustCompile(`_(?:bucket|sum|count)$`)
	metricType   = regexp.MustCompile(`(?m)^# TYPE (\S+) `)
)

// metricsThatThereAre are those of a server that has something to tell.
func metricsThatThereAre(t *testing.T) map[string]bool {
	t.Helper()
	dir := t.TempDir()
	ca, err := authority.Create(dir, 48*time.Hour, false)
	testkit.Must(t, err)
	node := authority.Node{ID: "server", Hosts: []string{testkit.Loopback}, From: time.Now(), Valid: time.Hour}
	_, err = ca.Issue(node)
	testkit.Must(t, err)
	kafka := testkit.MustFreeAddr(t)
	s := servertest.Start(t, servertest.Options{Args: []string{
		"--tls-cert", authority.CertFile(dir, "server"), "--tls-key", authority.KeyFile(dir, "server"),
		"--tls-listen", testkit.MustFreeAddr(t), "--kafka-listen", kafka, "--backup-to", t.TempDir(),
		"--tier-to", t.TempDir(),
	}})
	conn, err := net.Dial("tcp", kafka)
	testkit.Must(t, err)
	defer conn.Close()
	_, err = kafkawire.Ask[kmsg.Response](conn, &kmsg.ApiVersionsRequest{})
	testkit.Must(t, err)
	c := s.Connect(t)
	c.MustProduce(t, "t", 0, []byte("v"))
	r, err := c.Post("/broker/commit", []byte(`{"topic":"t","group":"g","partition":0,"offset":1}`))
	if err != nil || r.Status != 200 {
		t.Fatal(&r, err)
	}
	if r, err := c.Post("/broker/queues/t/g/take", nil); err != nil || r.Status != 200 {
		t.Fatal(&r, err)
	}
	c.MustDo(t, "POST", "/broker/queues/t/g/pause", "")
	c.MustDo(t, "POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"small","partitions":1,"max_bytes":100000}`)
	for range 18 {
		c.MustProduce(t, "small", 0, make([]byte, 5000))
	}
	c.MustDo(t, "POST", "/broker/commit", `{"topic":"small","group":"overtaken","partition":0,"offset":0}`)
	c.MustDo(t, "POST", "/broker/commit", `{"topic":"small","group":"at-risk","partition":0,"offset":1}`)
	c.MustDo(t, "POST", "/broker/delete-before", `{"topic":"small","partition":0,"before_offset":1}`)
	c.MustDo(t, "PUT", "/broker/topics/t/tier", "")
	c.MustDo(t, "PUT", "/broker/schedules/s", `{"cron":"@daily","topic":"t"}`)
	c.MustDo(t, "PUT", "/broker/links/l", `{"remote":"r","push":"t","paused":true}`)
	c.MustDo(t, "POST", "/broker/topics/t/link-open", `{"link":"l","history":"h","partitions":1}`)
	there := map[string]bool{"ayder_build_info": true}
	routed := servertest.StartRouted(t, 1, "a. a", servertest.Options{}).Clusters["a"]
	for _, r := range []testkit.Response{
		c.MustDo(t, "GET", "/metrics", ""), c.MustDo(t, "GET", "/metrics_ha", ""),
		routed.Machine(routed.Nodes[0]).Connect(t).MustDo(t, "GET", "/metrics", ""),
	} {
		for _, m := range metricType.FindAllStringSubmatch(string(r.Body), -1) {
			there[m[1]] = true
		}
	}
	return there
}

func TestDashboardsAndAlertsNameMetricsThatThereAre(t *testing.T) {
	t.Parallel()
	there := metricsThatThereAre(t)
	for _, pattern := range []string{"deploy/grafana/dashboards/*.json", "deploy/prometheus/alerts.yml"} {
		files, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil || len(files) == 0 {
			t.Fatal(pattern, files, err)
		}
		for _, file := range files {
			named := metricName.FindAllString(read(t, file), -1)
			for _, name := range named {
				if !there[name] && !there[metricSuffix.ReplaceAllString(name, "")] {
					t.Errorf("%s names %s, which no server has", file, name)
				}
			}
			if len(named) < 8 {
				t.Errorf("%s names %d metrics", file, len(named))
			}
		}
	}
}

// The dashboard is what Grafana expects: every panel has its place, a query, and an id of its own.
func TestDashboardIsWhole(t *testing.T) {
	t.Parallel()
	text := read(t, "deploy/grafana/dashboards/ayder.json")
	var d struct {
		UID, Title string
		Panels     []struct {
			ID          int
			Type, Title string
			GridPos     struct{ X, Y, W, H int }
			Targets     []struct{ Expr string }
		}
	}
	testkit.Must(t, json.Unmarshal([]byte(text), &d))
	ids, places := map[int]bool{}, map[string]string{}
	for _, p := range d.Panels {
		if ids[p.ID] || p.Title == "" || (p.Type != "row" && (len(p.Targets) == 0 || p.Targets[0].Expr == "")) ||
			p.GridPos.X+p.GridPos.W > 24 {
			t.Errorf("panel %d: %+v", p.ID, p)
		}
		ids[p.ID] = true
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				at := fmt.Sprint(x, " ", y)
				if places[at] != "" {
					t.Fatalf("%q lies on %q", p.Title, places[at])
				}
				places[at] = p.Title
			}
		}
	}
	if d.UID == "" || len(d.Panels) < 10 {
		t.Errorf("%q with %d panels", d.UID, len(d.Panels))
	}
}

func TestAlertRules(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	promtool := tool(t, "promtool")
	dir := filepath.Join(root, "deploy/prometheus")
	mustRun(t, dir, promtool, "check", "config", "prometheus.yml", "../scale-out/prometheus.yml")
	t.Log(mustRun(t, dir, promtool, "test", "rules", "alerts_test.yml"))
}

// Prometheus, with the configuration that is shipped, scrapes a server and finds nothing to alert anybody for.
func TestPrometheusScrapesWithTheShippedConfiguration(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	prometheus := tool(t, "prometheus")
	s := servertest.Start(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev"}})
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(dir, os.DirFS(filepath.Join(root, "deploy/prometheus"))))
	file := filepath.Join(dir, "prometheus.yml")
	text := read(t, "deploy/prometheus/prometheus.yml")
	if strings.Count(text, "ayder:1109") < 2 {
		t.Fatal("the configuration names no server")
	}
	testkit.Must(t, os.WriteFile(file, []byte(strings.ReplaceAll(text, "ayder:1109", s.Addr)), 0o600))
	addr := testkit.MustFreeAddr(t)
	cmd := exec.CommandContext(t.Context(), prometheus, "--config.file="+file,
		"--storage.tsdb.path="+filepath.Join(dir, "tsdb"), "--web.listen-address="+addr)
	testkit.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	testkit.Eventually(t, "two scrapes", func() bool { return len(promQuery(addr, `up == 1`)) == 2 })
	testkit.Eventually(t, "the server's metrics", func() bool {
		return len(promQuery(addr, `ayder_ready == 1`)) == 1 && len(promQuery(addr, `ramforge_ha_role == 0`)) == 1
	})
	if alerts := promQuery(addr, `ALERTS{alertstate="firing"}`); len(alerts) != 0 {
		t.Errorf("alerts: %v", alerts)
	}
}

// promQuery asks Prometheus for the present value of an expression; nothing where it does not answer.
func promQuery(addr, query string) []any {
	resp, err := http.Get("http://" + addr + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var answer struct {
		Data struct{ Result []any }
	}
	if json.NewDecoder(resp.Body).Decode(&answer) != nil {
		return nil
	}
	return answer.Data.Result
}

var composeCommand = regexp.MustCompile("`(?:cd (\\S+) && )?docker compose (.*?)up`")

// Compose reads each file with the arguments that the manual gives, and in its directory.
func TestComposeFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	compose := tool(t, "docker-compose")
	commands := composeCommand.FindAllStringSubmatch(read(t, "deploy/README.md"), -1)
	if len(commands) != 2 {
		t.Fatalf("the manual has these commands: %q", commands)
	}
	for _, c := range commands {
		mustRun(t, filepath.Join(root, c[1]), compose, append(strings.Fields(c[2]), "config", "-q")...)
		mustRun(t, filepath.Join(root, c[1]), "sh", "-c", "PUBLISH_ON=127.0.0.1: "+compose+" "+c[2]+"config -q")
	}
}

func TestOneVariableKeepsTheComposeFilesToLoopback(t *testing.T) {
	t.Parallel()
	confined := regexp.MustCompile(`^ +ports: \[("(\$\{PUBLISH_ON:-\}|127\.0\.0\.1:)\d+:\d+"(, )?)+\]\n`)
	for _, file := range []string{"docker-compose.yml", "deploy/compose-cluster.yml"} {
		lists := 0
		for line := range strings.Lines(read(t, file)) {
			if confined.MatchString(line) {
				lists++
			} else if strings.Contains(line, "ports:") {
				t.Errorf("%s: %s", file, line)
			}
		}
		if lists != 3 {
			t.Errorf("%s publishes the ports of %d services", file, lists)
		}
	}
}

// A rootless engine may not raise limits, and BuildKit fails if several services build one image.
func TestComposeFilesStartOnAnyEngine(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"docker-compose.yml", "deploy/compose-cluster.yml"} {
		shared, services, _ := strings.Cut(read(t, file), "\nservices:")
		if strings.Contains(shared+services, "ulimits:") {
			t.Errorf("%s raises limits", file)
		}
		if strings.Contains(shared, "build:") {
			t.Errorf("%s has several services build one image", file)
		}
	}
}

var straced = regexp.MustCompile(`(?m)^\d+ +(?:<\.\.\. )?([a-z0-9_]+)(?:\(| resumed)`)

// The profile for containers allows every system call that a server makes, with io_uring as without.
func TestSeccompProfile(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	strace := tool(t, "strace")
	text := read(t, "deploy/seccomp.json")
	var profile struct {
		Syscalls []struct {
			Names  []string
			Action string
		}
	}
	testkit.Must(t, json.Unmarshal([]byte(text), &profile))
	allowed := map[string]bool{}
	for _, s := range profile.Syscalls {
		for _, name := range s.Names {
			allowed[name] = s.Action == "SCMP_ACT_ALLOW"
		}
	}
	for _, backend := range proc.Backends(t) {
		s := proc.Run(t, proc.Options{Backend: backend, DefaultSizes: true})
		trace := filepath.Join(t.TempDir(), "trace")
		tracer := exec.CommandContext(t.Context(), strace, "-f", "-qq", "-o", trace, "-p", fmt.Sprint(s.Pid()))
		testkit.Must(t, tracer.Start())
		testkit.Eventually(t, "the tracer", func() bool { _, err := os.Stat(trace); return err == nil })
		c := s.Connect(t)
		for i := range 50 {
			c.MustProduce(t, "t", 0, testkit.Counted(i, 100))
		}
		if r, err := c.Get("/metrics"); err != nil || r.Status != 200 {
			t.Fatal(&r, err)
		}
		c.Close() // an idle connection would hold up the stop
		testkit.Must(t, s.Stop())
		_ = tracer.Wait()
		calls, err := os.ReadFile(trace)
		testkit.Must(t, err)
		seen := map[string]bool{}
		for _, m := range straced.FindAllStringSubmatch(string(calls), -1) {
			seen[m[1]] = true
			if !allowed[m[1]] {
				t.Errorf("%s: %s is not allowed", backend, m[1])
			}
		}
		if len(seen) < 10 {
			t.Skip("nothing can be traced here: ", string(calls))
		}
	}
}

// TestClusterEnvironment reads the example's settings as the server does.
func TestClusterEnvironment(t *testing.T) {
	t.Parallel()
	text := read(t, "deploy/cluster/cluster.env")
	env := map[string]string{
		"AYDER_HA_NODE_ID": "node2", "AYDER_HA_TLS_CA": "/dev/zero", "AYDER_HA_TLS_CERT": "/dev/zero",
		"AYDER_HA_TLS_KEY": "/dev/zero",
	}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			env[name] = value
		}
	}
	c, err := config.Parse(nil, func(name string) string { return env[name] })
	if err == nil {
		err = c.Resolve()
	}
	testkit.Must(t, err)
	w := c.Warnings()
	if w != nil || c.HA == nil || len(c.HA.Nodes) != 3 || c.HA.WriteConcern != 2 || c.HA.TLS == nil ||
		c.Listen != "127.0.0.1:8001" {
		t.Errorf("%+v, listening on %s, %q", c.HA, c.Listen, w)
	}
}

// TestUnit has systemd read the unit, with a program that exists.
func TestUnit(t *testing.T) {
	t.Parallel()
	analyze := tool(t, "systemd-analyze")
	text := read(t, "deploy/systemd/ayder.service")
	unit := filepath.Join(t.TempDir(), "ayder.service")
	text = strings.Replace(text, "/usr/local/bin/ayder", proc.Binary(t), 1)
	testkit.Must(t, os.WriteFile(unit, []byte(text), 0o644))
	out, err := exec.CommandContext(t.Context(), analyze, "verify", "--man=no", unit).CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("%v\n%s", err, out)
	}
}
