package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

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

// credentialsWait bounds the search. Outside a cloud, the address of a machine's role may be
// silent.
const credentialsWait = 10 * time.Second

// findCredentials fails if there are none, because the chain would go on without a signature.
func findCredentials() (*credentials.Credentials, error) {
	creds := credentials.NewChainCredentials([]credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{},
	})
	ctx, cancel := context.WithTimeout(context.Background(), credentialsWait)
	defer cancel()
	found, err := creds.GetWithContext(&credentials.CredContext{Context: ctx})
	if err != nil {
		return nil, err
	}
	if found.SignerType.IsAnonymous() {
		return nil, errors.New("no credentials for S3 were found; set AWS_ACCESS_KEY_ID and " +
			"AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the pod or the machine a role")
	}
	return creds, nil
}
