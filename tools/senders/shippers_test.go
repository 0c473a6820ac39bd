package senders

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// shipper is a program that follows a file, with the settings of its section in the guide.
type shipper struct {
	section string
	start   func(t *testing.T, root, dir, settings string)
	changes map[string][]string // the lines that the guide says do not arrive as they are
}

const lineBytesMax = 1 << 20 // in the guide's settings

var (
	overlong = strings.Repeat("o", lineBytesMax) + "verlong"
	oddLines = []string{
		"Invalid user ren\xe9", "\xff\xfe\x80", "nul\x00byte", "carriage\rreturn", "\x1b[31mred\t ", "",
		"<13>Jan  1 00:00:00 host app: like syslog", "<999>", "z is how compressed syslog begins", `{"cut":`,
		strings.Repeat("long", 50_000), overlong,
	}
)

func TestSyslogNGDeliversEveryLine(t *testing.T) {
	deliversEveryLine(t, shipper{
		section: "syslog-ng",
		changes: map[string][]string{"nul\x00byte": {"nul", "byte"}, overlong: {overlong[:lineBytesMax], "verlong"}},
		start: func(t *testing.T, root, dir, settings string) {
			libraries := filepath.Join(root, "usr/lib/syslog-ng")
			spawn(t, []string{"LD_LIBRARY_PATH=" + libraries}, filepath.Join(root, "usr/sbin/syslog-ng"),
				"--foreground", "--stderr", "--no-caps", "--module-path", filepath.Join(libraries, "3.38"),
				"--cfgfile", write(t, dir, "@version: 3.38\n"+settings), "--pidfile", filepath.Join(dir, "pid"),
				"--persist-file", filepath.Join(dir, "persist"), "--control", filepath.Join(dir, "control"))
		},
	})
}

func TestRsyslogDeliversEveryLine(t *testing.T) {
	deliversEveryLine(t, shipper{
		section: "rsyslog",
		changes: map[string][]string{"nul\x00byte": {"nul#000byte"}, "": {}, overlong: {overlong[:lineBytesMax]}},
		start: func(t *testing.T, root, dir, settings string) {
			modules, _ := filepath.Glob(filepath.Join(root, "usr/lib/*/rsyslog/omkafka.so"))
			if len(modules) != 1 {
				t.Fatal("rsyslog's modules:", modules)
			}
			spawn(t, []string{}, filepath.Join(root, "usr/sbin/rsyslogd"), "-n", "-M", filepath.Dir(modules[0]),
				"-f", write(t, dir, settings), "-i", filepath.Join(dir, "pid"))
		},
	})
}

func write(t *testing.T, dir, settings string) (path string) {
	path = filepath.Join(dir, "settings")
	testkit.Must(t, os.WriteFile(path, []byte(settings), 0o600))
	return path
}

// deliversEveryLine ends the server twice while the file grows, once by SIGKILL and once in order.
func deliversEveryLine(t *testing.T, s shipper) {
	root := need(t, "../../bin/shippers")
	t.Parallel()
	dir, kafka := t.TempDir(), testkit.MustFreeAddr(t)
	server := proc.Run(t, proc.Options{Args: []string{"--kafka-listen", kafka}, DefaultSizes: true})
	file, err := os.Create(filepath.Join(dir, "app.log"))
	testkit.Must(t, err)
	defer file.Close()
	s.start(t, root, dir, strings.NewReplacer(
		"/var/log/app.log", file.Name(), "/var/spool/rsyslog", dir,
		"127.0.0.1:1109", server.Addr, "127.0.0.1:9092", kafka,
	).Replace(fromGuide(t, "(?s)### "+s.section+"\n.*?```conf\n(.*?)```")))

	var want, got []string
	grow := func() {
		var lines []string
		for i := range 1000 {
			lines = append(lines, fmt.Sprint("line ", len(want), " ", i))
			if i == 450 {
				lines = append(lines, oddLines...)
			}
		}
		for _, line := range lines {
			if changed, is := s.changes[line]; is {
				want = append(want, changed...)
			} else {
				want = append(want, line)
			}
		}
		_, err := file.WriteString(strings.Join(lines, "\n") + "\n")
		testkit.Must(t, err)
	}
	await := func(line string) {
		t.Helper()
		c := server.Connect(t)
		testkit.Eventually(t, line, func() bool {
			_, _ = c.Each("logs", 0, uint64(len(got)), func(m *testkit.Message) error { // the topic may not exist yet
				got = append(got, string(m.ValueB64))
				return nil
			})
			return slices.Contains(got, line)
		})
	}
	for _, end := range []func(*proc.Server) error{(*proc.Server).Kill, (*proc.Server).Stop} {
		first := len(want)
		grow()
		await(want[first])
		grow()
		testkit.Must(t, end(server))
		grow()
		server = server.Again(t)
	}
	grow()
	await(want[len(want)-1])

	// A batch may come twice, so other lines may be in between.
	rest := got
	for n, line := range want {
		i := slices.Index(rest, line)
		if i < 0 {
			t.Fatalf("line %d of %d is missing: %.40q with %d bytes; next are %.40q",
				n, len(want), line, len(line), rest[:min(len(rest), 3)])
		}
		rest = rest[i+1:]
	}
	t.Logf("all %d lines have arrived in order, among %d messages", len(want), len(got))
}
