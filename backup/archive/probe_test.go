package archive_test

import (
	"context"
	"errors"
	"testing"

	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
)

// denying is a store that refuses to read missing objects, or all, and whose listings then show nothing.
type denying struct {
	objstore.Store
	all bool
}

func (d denying) Get(ctx context.Context, name string) ([]byte, error) {
	b, err := d.Store.Get(ctx, name)
	if d.all || errors.Is(err, objstore.ErrNotFound) {
		return nil, objstore.ErrUnlisted
	}
	return b, err
}

func (d denying) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, d.Get, name, off, n)
}

func TestOnlyAKeyThatCanReadFindsABackupEmpty(t *testing.T) {
	t.Parallel()
	s, r := newStore(nil), &rig{T: t}
	for _, all := range []bool{false, true} {
		_, err := r.archive(s).On(denying{s, all}).Source(t.Context(), backup.Target{})
		if err == nil || errors.Is(err, archive.ErrEmpty) == all || len(s.objects) > 0 {
			t.Errorf("reads refused %t: %v, with %d objects left", all, err, len(s.objects))
		}
	}
}

func TestAStoreThatDoesNotListFailsAtTheStart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.store.unlisted = map[string]bool{}
	r.store.refuse = func(name string, _ []byte) error {
		r.store.unlisted[name] = true
		return nil
	}
	r.w.Round(t.Context())
	if f := r.w.Stats.Failure.Load(); f == nil {
		t.Fatal("the backup counts as healthy")
	} else {
		mustSay(t, errors.New(f.Reason), "a restore could not list the backup")
	}
	r.store.refuse, r.store.unlisted = nil, nil
	r.round()
	r.store.each("blobs/00000000000000000000", func(name string) { t.Error("left behind:", name) })
}
