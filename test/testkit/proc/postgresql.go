package proc

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// PostgreSQL is a running database server. It is on loopback, and trusts the user postgres.
type PostgreSQL struct {
	Port string
	Bin  string // the directory of its programs
}

// RunPostgreSQL runs Debian's PostgreSQL until the test ends, or skips the test. A setting is NAME=value.
func RunPostgreSQL(tb testing.TB, settings ...string) *PostgreSQL {
	tb.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(found) == 0 {
		tb.Skip("PostgreSQL is not installed")
	}
	dir, err := os.MkdirTemp("", "postgres") // Another user could not enter tb.TempDir.
	testkit.Must(tb, err)
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	var as []string
	if os.Getuid() == 0 { // It refuses to run as root.
		testkit.Must(tb, command("chown", "postgres", dir))
		as = []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=QUIT"}
	}
	host, port, _ := net.SplitHostPort(testkit.MustFreeAddr(tb))
	db := &PostgreSQL{Port: port, Bin: filepath.Dir(found[len(found)-1])}
	argv := func(name string, args ...string) []string {
		return slices.Concat(as, []string{filepath.Join(db.Bin, name), "-D", dir}, args)
	}
	testkit.Must(tb, command(argv("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "-N")...))
	server := argv("postgres", "-h", host, "-p", port, "-k", dir)
	for _, setting := range settings {
		server = append(server, "-c", setting)
	}
	p, err := Spawn(Command{Argv: server, Env: Environment()})
	testkit.Must(tb, err)
	tb.Cleanup(func() { // A kill would leave its shared memory behind, and SIGTERM waits for its clients.
		testkit.Must(tb, p.SignalIfAlive(os.Interrupt))
		_, err := p.Exit(testkit.HangGuard)
		testkit.Must(tb, err)
	})
	ctx, cancel := context.WithTimeout(tb.Context(), testkit.HangGuard)
	defer cancel()
	if err := p.Await(ctx, func() bool { return strings.Contains(p.Log(), "ready to accept") }); err != nil {
		tb.Fatalf("PostgreSQL: %v\n%s", err, p.Log())
	}
	return db
}

// Env has the variables that lead PostgreSQL's clients to the server.
func (db *PostgreSQL) Env() []string {
	return []string{"PGHOST=" + testkit.Loopback, "PGPORT=" + db.Port, "PGUSER=postgres", "PGCLIENTENCODING=UTF8"}
}

// Psql is a session that prints bare rows, and ends at the first error.
func (db *PostgreSQL) Psql(ctx context.Context, database string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(db.Bin, "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", database)
	cmd.Env = db.Env()
	return cmd
}

// SQL runs statements, and returns their rows.
func (db *PostgreSQL) SQL(tb testing.TB, database, statements string) string {
	tb.Helper()
	cmd := db.Psql(tb.Context(), database)
	cmd.Stdin = strings.NewReader(statements)
	out, err := cmd.CombinedOutput()
	if err != nil {
		tb.Fatalf("%s: %v\n%s", statements, err, out)
	}
	return strings.TrimSpace(string(out))
}
