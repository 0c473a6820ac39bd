package main

import (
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
	dir, err := os.MkdirTemp(c.dir, "store")
	if err != nil || c.store == "directory" {
		return &store{url: dir, close: func() error { return nil }}, err
	}
	s3, known := map[string]proc.S3Server{"minio": proc.MinIO, "seaweedfs": proc.SeaweedFS}[c.store]
	if !known {
		return nil, fmt.Errorf("the store %q is none of directory, minio and seaweedfs", c.store)
	}
	process, endpoint, err := s3.Start(dir)
	kill := func() error { return s3.Kill(process, endpoint) }
	return &store{"s3://" + proc.S3Bucket + "/history", proc.S3Env(endpoint), kill}, err
}
