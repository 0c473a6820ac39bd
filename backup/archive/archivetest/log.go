// Package archivetest lets tests and benchmarks run an archive.Writer outside the server, with a clock of their own.
package archivetest

import (
	"fmt"
	"net/http"

	"ayder/aof"
	"ayder/test/testkit"
)

// Log is a running server's log, as an archive.Log.
type Log struct{ Client *testkit.Client }

// Contents asks the server.
func (l Log) Contents() (*aof.Contents, error) {
	r, err := l.Client.Get("/admin/backup")
	if err := testkit.Succeeded(r, err); err != nil {
		return nil, err
	}
	c := &aof.Contents{}
	return c, r.JSON(c)
}

// Committed is 0 if the server fails. The writer then calls Contents, and reports the error.
func (l Log) Committed() uint64 {
	c, err := l.Contents()
	if err != nil {
		return 0
	}
	return c.Index
}

// ReadPiece asks the server.
func (l Log) ReadPiece(name, id string, p []byte, off int64) (int, error) {
	r, err := l.Client.Get(fmt.Sprintf("/admin/backup/%s@%s?offset=%d&max_bytes=%d", name, id, off, min(len(p), 1<<20)))
	if r.Status == http.StatusGone {
		return 0, aof.ErrNotFound
	}
	return copy(p, r.Body), testkit.Succeeded(r, err)
}

// Sound trusts every piece.
func (Log) Sound(*aof.Piece) bool { return true }

// Damaged knows of none.
func (Log) Damaged() []uint64 { return nil }

// Current is true of a single node.
func (Log) Current() bool { return true }
