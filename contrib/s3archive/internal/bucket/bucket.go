package bucket

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/hessonite/kv/contrib/s3archive"
	"github.com/hessonite/kv/kvarchive"
)

// Open returns the archive at BUCKET/PREFIX, with or without "s3://" in front. setting names the
// flag or variable that has given the endpoint. Without a region, the client asks the service.
func Open(archive, setting, endpoint, region string) (kvarchive.Store, error) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || strings.Trim(u.Path, "/") != "" {
		return nil, fmt.Errorf("%s needs a URL without a path: https://s3.example.com", setting)
	}
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	client, err := minio.New(u.Host, &minio.Options{Secure: u.Scheme == "https", Region: region,
		Creds: credentials.NewStaticV4(id, secret, os.Getenv("AWS_SESSION_TOKEN"))})
	if err != nil {
		return nil, err
	}
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(archive, "s3://"), "/")
	return s3archive.New(client, s3archive.Options{Bucket: bucket, Prefix: prefix})
}
