package main

import (
	"fmt"
	"os"

	"ayder/test/testkit/proc"
)

// store is where the files go.
type store struct {
	url     string
	env     []string      // with which a server reaches it
	process *proc.Process // nil for a directory
}

func (c *config) openStore() (*store, error) {
	dir, err := os.MkdirTemp(c.dir, "store")
	if err != nil || c.store == "directory" {
		return &store{url: dir}, err
	}
	s3, known := map[string]proc.S3Server{"minio": proc.MinIO, "seaweedfs": proc.SeaweedFS}[c.store]
	if !known {
		return nil, fmt.Errorf("the store %q is none of directory, minio and seaweedfs", c.store)
	}
	process, endpoint, err := s3.Start(dir)
	return &store{"s3://" + proc.S3Bucket + "/history", proc.S3Env(endpoint), process}, err
}

func (s *store) close() error {
	if s.process == nil {
		return nil
	}
	return s.process.Kill()
}
