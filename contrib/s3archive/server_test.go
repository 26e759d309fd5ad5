//go:build s3

package s3archive

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/hessonite/kv/internal/testing/testport"
)

const (
	bucket    = "backups"
	accessKey = "tester"
	secretKey = "not-a-secret"
)

// server is a process of SeaweedFS. It listens only on loopback, and sends no telemetry.
type server struct {
	addr    string
	folders atomic.Int64
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startServer needs the program weed in the PATH.
func startServer(t *testing.T) *server {
	dir, s := t.TempDir(), new(server)
	config := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{"identities": [{"name": "tester",
		"credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`,
		accessKey, secretKey), 0o600))
	args := []string{"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024",
		"-volume.max=32", "-volume.minFreeSpace=1MiB", "-filer", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=" + config, "-s3.localSocket=s3.sock", "-s3.port.iceberg=0"}
	for _, part := range []string{"master.port", "volume.port", "filer.port", "s3.port"} {
		for _, flag := range []string{part + ".grpc", part} {
			s.addr = testport.Addr(t) // the last one is that of S3
			_, port, _ := net.SplitHostPort(s.addr)
			args = append(args, "-"+flag+"="+port)
		}
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	cmd := exec.Command("weed", args...)
	// It gets no settings, proxies or credentials of the machine.
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, []string{"HOME=" + dir}, log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the end of the server's log:\n%s", text[max(0, len(text)-2000):])
		}
	})
	s.awaitBucket(t)
	return s
}

// awaitBucket returns once the server has stored an object.
func (s *server) awaitBucket(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := s.client(t, nil)
	poll(ctx, t, func() bool {
		_ = c.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
		_, err := c.PutObject(ctx, bucket, "probe", strings.NewReader("x"), 1,
			minio.PutObjectOptions{})
		return err == nil
	})
}

// every calls f at an interval until ctx ends. The server lives in real time.
func every(ctx context.Context, interval time.Duration, f func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		f()
		<-tick.C
	}
}

// poll returns once done is true.
func poll(ctx context.Context, t *testing.T, done func() bool) {
	t.Helper()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	every(waiting, 50*time.Millisecond, func() {
		if done() {
			stop()
		}
	})
	must(t, ctx.Err())
}

// meddler stands between a client and the network.
type meddler func(r *http.Request, next http.RoundTripper) (*http.Response, error)

type meddled struct {
	meddle meddler
	next   http.RoundTripper
}

func (m meddled) RoundTrip(r *http.Request) (*http.Response, error) { return m.meddle(r, m.next) }

func (s *server) client(t *testing.T, meddle meddler) *minio.Client {
	direct := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 16}
	t.Cleanup(direct.CloseIdleConnections)
	o := &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""),
		Region: "us-east-1", Transport: direct}
	if meddle != nil {
		o.Transport = meddled{meddle, direct}
	}
	c, err := minio.New(s.addr, o)
	must(t, err)
	return c
}

// open returns an empty store. meddle may be nil.
func (s *server) open(t *testing.T, meddle meddler) *store {
	opened, err := New(s.client(t, meddle), Options{Bucket: bucket, PartSize: minPartSize,
		Prefix: fmt.Sprint("test/", s.folders.Add(1))})
	must(t, err)
	return opened.(*store)
}
