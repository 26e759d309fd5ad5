package s3archive_test

import (
	"context"
	"log"
	"os"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/hessonite/kv/contrib/s3archive"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

func ExampleNew() {
	client, err := minio.New("s3.example.com", &minio.Options{Secure: true,
		Creds: credentials.NewStaticV4(os.Getenv("KEY_ID"), os.Getenv("SECRET"), "")})
	if err != nil {
		log.Fatal(err)
	}
	store, err := s3archive.New(client, s3archive.Options{Bucket: "backups", Prefix: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	h, err := kvhost.Start(context.Background(), kvhost.Options{Dir: "data"},
		kvarchive.Part(store, kvarchive.Options{}))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
}
