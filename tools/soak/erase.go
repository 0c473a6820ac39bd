package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// eraser has a deleted key erased while all others work, and looks for it in the server's files.
type eraser struct {
	*client
	n    int
	next time.Time
}

func newEraser(c *client) workload {
	c.routed = false // a node erases only its own files
	return &eraser{client: c}
}

func (e *eraser) step() error {
	if time.Now().Before(e.next) {
		time.Sleep(busyPause)
		return nil
	}
	defer func() { e.next = time.Now().Add(erasePause) }()
	e.n++
	marker := fmt.Sprintf("erased-%s-%d-", e.name, e.n)
	key := "/kv/erased/" + marker
	for _, q := range []request{post(key, "%s", marker), remove(key), post("/admin/erase", "{}")} {
		if _, err := e.do(q, 200); err != nil {
			return err
		}
	}
	files, err := os.ReadDir(e.server.Dir)
	for _, f := range files {
		data, _ := os.ReadFile(filepath.Join(e.server.Dir, f.Name())) // it may be gone by now
		if bytes.Contains(data, []byte(marker)) {
			return fmt.Errorf("%s still holds %s", f.Name(), marker)
		}
	}
	return err
}
