package s3archive_test

import (
	"context"
	"log"
	"os"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/s3archive"
	"github.com/hessonite/kv/kvarchive"
)

func ExampleNew() {
	ctx := context.Background()
	node, err := kv.Open(ctx, kv.Options{Dir: "data"}) // or the Node of a host
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	client, err := minio.New("s3.example.com", &minio.Options{Secure: true,
		Creds: credentials.NewStaticV4(os.Getenv("KEY_ID"), os.Getenv("SECRET"), "")})
	if err != nil {
		log.Fatal(err)
	}
	store, err := s3archive.New(client, s3archive.Options{Bucket: "backups", Prefix: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	log.Print(kvarchive.Run(ctx, node, store, kvarchive.Options{}))
}
