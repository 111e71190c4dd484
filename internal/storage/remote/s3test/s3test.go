// Package s3test runs a local S3 server, versitygw, so that tests can copy files to a real bucket. The server starts
// within a second. Tests that need it are skipped if it is not installed.
package s3test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Start starts an S3 server with a bucket named "sets", and points the AWS environment variables at it. It returns the
// local directory that holds the bucket's files.
func Start(t *testing.T) (bucket string) {
	t.Helper()
	tier.From(t, tier.All)
	program := tier.Program(t, "versitygw", "go install github.com/versity/versitygw/cmd/versitygw@v1.8.0")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	dir := t.TempDir()
	bucket = filepath.Join(dir, "sets")
	if err := os.Mkdir(bucket, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "reader")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secretly")
	t.Setenv("AWS_REGION", "us-east-1")
	t.Setenv("AWS_ENDPOINT_URL", "http://"+address)
	cmd := exec.CommandContext(t.Context(), program, "--port", address, "--access", "reader", "--secret", "secretly", "posix", dir)
	cmd.Dir = dir
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // The server is killed when the test's context ends, so ignore its exit status.
	for range 600 {                      // Wait for up to 30 seconds, because a busy machine may be slow to start the server.
		if c, err := net.Dial("tcp", address); err == nil {
			c.Close()
			return bucket
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatal("the S3 server does not start")
	return ""
}
