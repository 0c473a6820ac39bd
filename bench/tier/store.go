package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"ayder/test/testkit/proc"
)

// store is where the files go.
type store struct {
	url   string
	env   []string // with which a server reaches it
	close func() error
}

func (c *config) openStore() (*store, error) {
	dir, err := os.MkdirTemp(cmp.Or(c.storeDir, c.dir), "store")
	if err != nil || c.store == "directory" {
		return &store{url: dir, close: func() error { return os.RemoveAll(dir) }}, err
	}
	s3, known := map[string]proc.S3Server{"minio": proc.MinIO, "seaweedfs": proc.SeaweedFS}[c.store]
	if !known {
		return nil, fmt.Errorf("the store %q is none of directory, minio and seaweedfs", c.store)
	}
	process, endpoint, err := s3.Start(dir)
	kill := func() error { return errors.Join(s3.Kill(process, endpoint), os.RemoveAll(dir)) }
	return &store{"s3://" + proc.S3Bucket + "/history", proc.S3Env(endpoint), kill}, err
}
