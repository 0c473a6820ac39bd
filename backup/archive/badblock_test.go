package archive

import (
	"context"
	"syscall"
	"testing"

	"ayder/backup/objstore"
)

// softMount answers so many requests with an I/O error, as while its server is away.
type softMount struct {
	objstore.Store
	failures int
}

func (m *softMount) answer() error {
	m.failures--
	if m.failures >= 0 {
		return syscall.EIO
	}
	return nil
}

func (m *softMount) Get(context.Context, string) ([]byte, error) { return nil, m.answer() }

func (m *softMount) List(context.Context, string, string, func(objstore.Entry) error) error {
	return m.answer()
}

func TestAMountThatIsAwayHasNoBadBlocks(t *testing.T) {
	for failures := range 5 {
		if _, err := (badBlockStore{&softMount{failures: failures}}).Get(t.Context(), "a"); unreadable(err) {
			t.Errorf("with %d failures: %v", failures, err)
		}
	}
}
