package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"

	"ayder/aof"
	"ayder/backup/objstore"
	"ayder/test/testkit"
)

// partsStore notes the largest part, and fails from an offset on.
type partsStore struct {
	objstore.Store
	largest  int
	failFrom int64
}

func (s *partsStore) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	if off >= s.failFrom {
		return nil, 0, objstore.ErrUnavailable
	}
	b, size, err := s.Store.GetRange(ctx, name, off, n)
	s.largest = max(s.largest, len(b))
	return b, size, err
}

func TestALargeObjectIsReadInParts(t *testing.T) {
	a, err := Open(aof.OS(), objstore.Location{URL: t.TempDir()}, "")
	testkit.Must(t, err)
	plain := make([]byte, objstore.PartBytes+100)
	rand.Read(plain)
	o := object{seq: 1, sum: digestOf(plain)}
	sealed, err := a.seal(o.name(), plain)
	testkit.Must(t, errors.Join(err, a.store.Put(t.Context(), o.name(), sealed, false)))
	s := &partsStore{Store: a.store, failFrom: int64(len(sealed))}
	if err := a.On(s).verify(t.Context(), o); err != nil || s.largest != objstore.PartBytes {
		t.Errorf("the largest part has %d bytes: %v", s.largest, err)
	}
	s.failFrom = 1
	if err := a.On(s).verify(t.Context(), o); !errors.Is(err, objstore.ErrUnavailable) || unreadable(err) {
		t.Errorf("a store that fails after the first part: %v", err)
	}
	testkit.Must(t, a.store.Put(t.Context(), o.name(), sealed[:objstore.PartBytes], false))
	if err := a.verify(t.Context(), o); !errors.Is(err, errDamaged) {
		t.Errorf("an object that ends with its first part: %v", err)
	}
}
