package s3archive

import (
	"errors"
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
