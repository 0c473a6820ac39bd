package proc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ayder/test/testkit"
)

// What the server of StartS3 has.
const S3Bucket, S3Key, S3Secret = "logs", "tester", "not-a-secret"

// ErrNoS3 means that MinIO is not installed.
var ErrNoS3 = errors.New("minio is neither in the PATH nor in bin/minio/bin, where .ci/run installs it")

// StartS3 starts MinIO on loopback with its data in dir, and waits until it is ready.
func StartS3(dir string) (p *Process, endpoint string, err error) {
	root, _ := ModuleRoot() // without one, the PATH remains
	program, err := exec.LookPath(filepath.Join(root, "bin/minio/bin/minio"))
	if err != nil {
		if program, err = exec.LookPath("minio"); err != nil {
			return nil, "", ErrNoS3
		}
	}
	addr, err := testkit.FreeAddr()
	if err = errors.Join(err, os.MkdirAll(filepath.Join(dir, "data", S3Bucket), 0o755)); err != nil {
		return nil, "", err
	}
	p, err = Spawn(Command{
		Argv: []string{program, "server", "--quiet", "--address", addr, filepath.Join(dir, "data")},
		Env: []string{
			"HOME=" + dir, "MINIO_ROOT_USER=" + S3Key, "MINIO_ROOT_PASSWORD=" + S3Secret,
			"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off", // it is to contact nobody
		},
	})
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), testkit.HangGuard)
	defer cancel()
	err = p.Await(ctx, func() bool {
		r, err := http.Get("http://" + addr + "/minio/health/cluster")
		return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
	})
	if err != nil {
		return nil, "", errors.Join(fmt.Errorf("minio: %w\n%s", err, p.Log()), p.Kill())
	}
	return p, "http://" + addr, nil
}

// S3Env is the variables with which ayder reaches that server.
func S3Env(endpoint string) []string {
	return []string{"AWS_ENDPOINT_URL=" + endpoint, "AWS_ACCESS_KEY_ID=" + S3Key, "AWS_SECRET_ACCESS_KEY=" + S3Secret}
}

// RunS3 is StartS3 until the end of a test, which it skips if MinIO is not installed.
func RunS3(tb testing.TB) (endpoint string) {
	tb.Helper()
	p, endpoint, err := StartS3(tb.TempDir())
	if errors.Is(err, ErrNoS3) {
		tb.Skip(err)
	}
	testkit.Must(tb, err)
	tb.Cleanup(func() { _ = p.Kill() })
	return endpoint
}
