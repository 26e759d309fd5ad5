package bucket

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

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
	creds, err := findCredentials()
	if err != nil {
		return nil, err
	}
	client, err := minio.New(u.Host,
		&minio.Options{Secure: u.Scheme == "https", Region: region, Creds: creds})
	if err != nil {
		return nil, err
	}
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(archive, "s3://"), "/")
	return s3archive.New(client, s3archive.Options{Bucket: bucket, Prefix: prefix})
}
