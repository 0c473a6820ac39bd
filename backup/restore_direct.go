package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"ayder/aof"
)

// OriginName is the file in which a restored directory notes the state of the continuous backup that it came from.
const OriginName = "restored.from"

// RestoreFrom is Restore straight from a source whose list does not change. It fetches one file at a time, so it needs
// little more disk than the result, but it cannot make up for damage. t has no time. A restore into dir that was
// interrupted is begun again.
func RestoreFrom(
	ctx context.Context, src Source, dir string, t Target, origin string, progress func(done, total int64),
) (*Restored, error) {
	w, err := planOf(ctx, src, t)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	release, err := lockDir(dir, syscall.LOCK_EX|syscall.LOCK_NB)
	defer release()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s: another restore is running there", dir)
	}
	if err := clearUnfinished(dir); err != nil {
		return nil, err
	}
	var done, total int64
	for _, f := range w.files() {
		total += f.Size
	}
	fetcher := &run{ctx: ctx, src: src}
	fetcher.o.Progress = func(_ string, n int64) { done += n; progress(done, total) }
	r := &Restored{}
	return r, restoreInto(dir, func() error {
		err := r.copy(w, dir, t.Compress, func(f *File, use func(path string) error) error {
			defer os.Remove(f.path(dir))
			if err := fetcher.fetch(&f.Piece, f.path(dir), []extent{{0, f.Size}}); err != nil {
				return err
			}
			return use(f.path(dir))
		})
		if err != nil {
			return err
		}
		return aof.WriteSynced(aof.OS(), filepath.Join(dir, OriginName), []byte(origin))
	})
}

// planOf treats a source as a backup of one point.
func planOf(ctx context.Context, src Source, t Target) (*plan, error) {
	c, err := src.Contents(ctx)
	if err != nil {
		return nil, err
	}
	l := &List{Points: []Point{{Index: c.Index, WholeFrom: c.WholeFrom}}}
	for _, p := range c.Pieces {
		if err := checkPiece(&p); err != nil {
			return nil, err
		}
		l.Files = append(l.Files, File{Piece: p})
	}
	return l.planTo("", t)
}

// clearUnfinished removes what an interrupted restore has left, and its marker last.
func clearUnfinished(dir string) error {
	names, err := aof.OS().List(dir)
	if err != nil || !slices.Contains(names, RestoreMarker) {
		return err
	}
	for _, name := range names {
		piece, _, _ := strings.Cut(name, "@")
		if aof.Owns(piece) || slices.Contains([]string{"LOCK", "log.reserve", aof.CompressMarker, OriginName}, name) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	if err = errors.Join(err, aof.OS().SyncDir(dir)); err != nil {
		return err
	}
	return os.Remove(filepath.Join(dir, RestoreMarker))
}
