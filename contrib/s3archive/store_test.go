package s3archive

import (
	"crypto/fips140"
	"errors"
	"os"
	"os/exec"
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
