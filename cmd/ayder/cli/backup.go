package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/internal/permission"
	"ayder/server/config"
)

var backupCommands = []command{
	{
		name: "backup", args: "DEST", count: [2]int{1, 1}, build: backupRun, nodes: true, notes: backupSizes + "\n",
		help: "Back up a server's log into a directory; " +
			"later runs copy only what is new (rocket topics and evicted messages are not included)",
	},
}

var errIncomplete = errors.New("the log is damaged; the backup contains everything that could be read")

func backupRun(f *pflag.FlagSet) func(*session, []string) error {
	dir := f.String("data-dir", "", "copy this data directory of a stopped server instead of contacting a running one")
	keep := f.Int("keep", 0, "number of most recent restore points to keep; 0: all")
	from := f.String("from", "", "copy the newest state of this continuous backup instead: a bucket or a directory")
	access := config.BackupFlags(f)
	return func(s *session, args []string) (err error) {
		defer func() { err = permission.Explain(err, args[0], *dir, *from) }()
		if *from != "" && *dir != "" {
			return usagef("give either --from or --data-dir")
		}
		if *keep < 0 {
			return usagef("--keep: %d points", *keep)
		}
		var src backup.Source = remote{s.client}
		if *dir != "" {
			offline, err := backup.OpenOffline(aof.OS(), *dir)
			if err != nil {
				return err
			}
			defer offline.Close()
			src = offline
		}
		if *from != "" {
			b, err := access(s.getenv)
			if err != nil {
				return usagef("%v", err)
			}
			if src, err = s.archived(b, *from); err != nil {
				return err
			}
		}
		r, err := backup.Run(s.ctx, src, aof.OS(), args[0], backup.Options{Keep: *keep})
		if err != nil {
			return err
		}
		damage := s.Out
		if s.output == "json" {
			damage = s.Err
			answer := map[string]any{
				"ok": r.OK(), "index": r.Point.Index, "ts_ms": r.Point.TimeMs, "removed": r.Removed,
				"fetched": r.Fetched, "fetched_bytes": r.FetchedBytes, "kept": r.Kept, "kept_bytes": r.KeptBytes,
			}
			if r.Evicted > 0 {
				answer["evicted_messages"] = r.Evicted
			}
			err = json.NewEncoder(s.Out).Encode(answer)
		} else {
			_, err = fmt.Fprintf(s.Out, "index %d, written %s: fetched %d files, %d bytes; kept %d files, %d bytes; "+
				"removed %d files\n", r.Point.Index, backup.ShowTime(r.Point.TimeMs),
				r.Fetched, r.FetchedBytes, r.Kept, r.KeptBytes, r.Removed)
			s.explain(backupSizes)
		}
		if r.Evicted > 0 {
			fmt.Fprintf(s.Err, "ayder: this backup leaves out %d evicted messages of tiered topics: "+
				"a restored server reads them from the store of --tier-to\n", r.Evicted)
		}
		if !r.OK() {
			return errors.Join(errIncomplete, err, r.Print(damage))
		}
		return err
	}
}

// OpenArchive opens a continuous backup for a command, which waits for a store that is unavailable and says so.
func OpenArchive(b *config.Backup, url string, stderr io.Writer) (*archive.Archive, error) {
	place, err := archive.Open(aof.OS(), b.Location(url), b.KeyFile)
	if err != nil {
		return nil, err
	}
	return place.Retrying(func(err error, left time.Duration) {
		fmt.Fprintf(stderr, "ayder: %v; trying again for up to %v\n", err, left)
	}), nil
}

// archived is whatever can be read of a continuous backup.
func (s *session) archived(b *config.Backup, url string) (backup.Source, error) {
	place, err := OpenArchive(b, url, s.Err)
	if err != nil {
		return nil, usagef("%v", err)
	}
	src, err := place.Source(s.ctx, backup.Target{})
	if err != nil {
		return nil, err
	}
	src.Tolerant = true
	return src, nil
}

// remote is a running server's log as a backup.Source.
//
// As in other commands, a restarting server is waited for; its files are the same afterwards. Given several servers,
// the first to respond is copied, because each has its own files.
type remote struct{ client *client }

// Contents implements backup.Source.
func (r remote) Contents(ctx context.Context) (*aof.Contents, error) {
	body, _, err := r.client.do(ctx, call{method: http.MethodGet, path: "/admin/backup", repeat: true})
	if err != nil {
		return nil, err
	}
	c := &aof.Contents{}
	if err := json.Unmarshal(body, c); err != nil {
		return nil, fmt.Errorf("cannot decode the response: %w", err)
	}
	return c, nil
}

// Read implements backup.Source.
func (r remote) Read(ctx context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	body, _, err := r.client.do(ctx, call{
		method: http.MethodGet, path: "/admin/backup/" + segment(p.Name+"@"+p.ID), repeat: true,
		query: url.Values{"offset": {strconv.FormatInt(off, 10)}, "max_bytes": {strconv.Itoa(len(b))}},
	})
	var e *responseError
	if errors.As(err, &e) && e.Status == http.StatusGone {
		err = fmt.Errorf("%w: %w", backup.ErrGone, err)
	}
	if len(body) > len(b) {
		return 0, fmt.Errorf("received %d bytes, expected %d", len(body), len(b))
	}
	return copy(b, body), err
}
