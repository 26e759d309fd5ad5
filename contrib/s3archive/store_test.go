package s3archive

import (
	"crypto/fips140"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/hessonite/kv"
)

// The other tests need a server: see server_test.go.

func TestBadOptionsAreRefused(t *testing.T) {
	if _, err := New(nil, Options{Bucket: "backups", Prefix: "a"}); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("without a client: %v", err)
	}
	for _, o := range []Options{
		{Prefix: "a"}, {Bucket: "a/b", Prefix: "a"},
		{Bucket: "backups"}, {Bucket: "backups", Prefix: "/"}, {Bucket: "backups", Prefix: "."},
		{Bucket: "backups", Prefix: "a/../b"},
		{Bucket: "backups", Prefix: "a", PartSize: minPartSize - 1},
		{Bucket: "backups", Prefix: "a", PartSize: maxPartSize + 1},
	} {
		if _, err := New(new(minio.Client), o); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

// The test runs itself again, because a process gets its mode when it starts.
func TestChecksumInFIPSOnlyMode(t *testing.T) {
	if fips140.Enforced() {
		new(parts).checksum()
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// notFound is a transport that answers each request with 404 and this body.
type notFound string

func (body notFound) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNotFound, Request: r, Header: http.Header{},
		Body: io.NopCloser(strings.NewReader(string(body)))}, nil
}

func TestOnlyTheServiceCanSayThatAnObjectIsMissing(t *testing.T) {
	for body, missing := range map[notFound]bool{
		"<Error><Code>NoSuchKey</Code></Error>":    true,
		"<Error><Code>NoSuchBucket</Code></Error>": false,
		"<html><body>Not Found</body></html>":      false,
		"404 page not found":                       false,
		"":                                         false,
	} {
		client, err := minio.New("127.0.0.1:1", &minio.Options{Region: "here", Transport: body})
		if err != nil {
			t.Fatal(err)
		}
		s, err := New(client, Options{Bucket: "backups", Prefix: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Get(t.Context(), "a")
		if err == nil || errors.Is(err, fs.ErrNotExist) != missing {
			t.Errorf("%q: Get: %v", body, err)
		}
		if err := s.Delete(t.Context(), "a"); (err == nil) != missing {
			t.Errorf("%q: Delete: %v", body, err)
		}
	}
}
