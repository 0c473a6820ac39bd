package proc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// What an S3Server has once it is started.
const (
	S3Bucket = "logs"
	S3Key    = "tester"
	S3Secret = "not-a-secret"
)

// ErrNoS3 means that an S3Server is not installed.
var ErrNoS3 = errors.New("it is neither in the PATH nor in bin, where .ci/run installs it")

// S3Server is a program that serves S3. It listens only on loopback, and contacts nobody.
type S3Server struct {
	name, program string // .ci/run installs it as bin/NAME/bin/PROGRAM
	ports         int    // S3 is on the first

	// prepare returns how to start it, without the program, and what tells that its bucket can be used.
	prepare func(dir string, firstPort int) (c Command, ready func() bool, err error)
}

// The S3 servers that the backup is tried with.
var (
	MinIO     = S3Server{"minio", "minio", 1, prepareMinIO}
	SeaweedFS = S3Server{"seaweedfs", "weed", 8, prepareSeaweedFS}
)

func prepareMinIO(dir string, port int) (Command, func() bool, error) {
	data := filepath.Join(dir, "data")
	c := Command{
		Argv: []string{"server", "--quiet", "--address", loopback(port), data},
		Env: []string{
			"MINIO_ROOT_USER=" + S3Key, "MINIO_ROOT_PASSWORD=" + S3Secret,
			"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
		},
	}
	ready := func() bool { return statusOf("GET", port, "/minio/health/cluster") == http.StatusOK }
	return c, ready, os.MkdirAll(filepath.Join(data, S3Bucket), 0o755)
}

// prepareSeaweedFS cannot spare a test the first 15 s, in which a new master holds back writes.
func prepareSeaweedFS(dir string, port int) (Command, func() bool, error) {
	c := Command{
		Argv: []string{
			"server", "-s3", "-dir=" + dir, "-ip=" + testkit.Loopback, "-ip.bind=" + testkit.Loopback,
			"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=256", "-volume.max=32",
			"-volume.minFreeSpace=0", "-s3.port.iceberg=0",
		},
		Env: []string{"AWS_ACCESS_KEY_ID=" + S3Key, "AWS_SECRET_ACCESS_KEY=" + S3Secret},
	}
	for i, part := range []string{"s3", "filer", "master", "volume"} {
		c.Argv = append(c.Argv,
			fmt.Sprintf("-%s.port=%d", part, port+2*i), fmt.Sprintf("-%s.port.grpc=%d", part, port+2*i+1))
	}
	ready := func() bool { // a bucket is a folder of the filer
		return statusOf("GET", port, "/healthz") == http.StatusOK &&
			statusOf("POST", port+2, "/buckets/"+S3Bucket+"/") == http.StatusCreated
	}
	return c, ready, nil
}

func loopback(port int) string { return testkit.Loopback + ":" + strconv.Itoa(port) }

// statusOf is 0 without an answer.
func statusOf(method string, port int, path string) int {
	request, _ := http.NewRequest(method, "http://"+loopback(port)+path, nil) // its parts are ours
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

// Start starts the server with its data in dir, and waits until it is ready.
func (s S3Server) Start(dir string) (p *Process, endpoint string, err error) {
	root, _ := ModuleRoot() // without one, the PATH remains
	program, err := exec.LookPath(filepath.Join(root, "bin", s.name, "bin", s.program))
	if err != nil {
		if program, err = exec.LookPath(s.program); err != nil {
			return nil, "", fmt.Errorf("%s: %w", s.name, ErrNoS3)
		}
	}
	port, err := testkit.FreePorts(s.ports)
	if err != nil {
		return nil, "", err
	}
	c, ready, err := s.prepare(dir, port)
	if err != nil {
		return nil, "", err
	}
	c.Argv, c.Env = append([]string{program}, c.Argv...), append(c.Env, "HOME="+dir, "TMPDIR="+dir)
	if p, err = Spawn(c); err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), testkit.HangGuard)
	defer cancel()
	if err := p.Await(ctx, ready); err != nil {
		return nil, "", errors.Join(fmt.Errorf("%s: %w\n%s", s.name, err, p.Log()), p.Kill())
	}
	return p, "http://" + loopback(port), nil
}

// Run is Start until the end of a test, which it skips if the server is not installed.
func (s S3Server) Run(tb testing.TB) (endpoint string) {
	tb.Helper()
	p, endpoint, err := s.Start(tb.TempDir())
	if errors.Is(err, ErrNoS3) {
		tb.Skip(err)
	}
	testkit.Must(tb, err)
	tb.Cleanup(func() { _ = s.Kill(p, endpoint) })
	return endpoint
}

// Kill ends what Start has returned, and removes what it leaves outside its directory.
func (s S3Server) Kill(p *Process, endpoint string) error {
	err := p.Kill()
	first, _ := strconv.Atoi(strings.TrimPrefix(endpoint, "http://"+testkit.Loopback+":"))
	for port := first; port < first+s.ports; port++ { // SeaweedFS has a socket for each, in a fixed place
		sockets, _ := filepath.Glob(fmt.Sprintf("/tmp/%s-*-%d.sock", s.name, port))
		for _, path := range sockets {
			_ = os.Remove(path)
		}
	}
	return err
}

// OnEachS3 runs a test with each S3Server, side by side.
func OnEachS3(t *testing.T, test func(t *testing.T, endpoint string)) {
	for _, s := range []S3Server{MinIO, SeaweedFS} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			test(t, s.Run(t))
		})
	}
}

// S3Env is the variables with which ayder reaches such a server.
func S3Env(endpoint string) []string {
	return []string{"AWS_ENDPOINT_URL=" + endpoint, "AWS_ACCESS_KEY_ID=" + S3Key, "AWS_SECRET_ACCESS_KEY=" + S3Secret}
}
