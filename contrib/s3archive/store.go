package s3archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
)

// The sizes of a part. The limits are those of S3, but the upper one fits any int.
const (
	minPartSize     = 5 << 20
	defaultPartSize = 8 << 20
	maxPartSize     = 1 << 30
)

// Options say where the archive is.
type Options struct {
	// Bucket must exist.
	Bucket string
	// Prefix is the archive's folder in the bucket, such as "shop". It is required, and nothing
	// else may write there: the store aborts uploads in it that are older than a day.
	Prefix string
	// PartSize is how much of an object the store sends, and keeps in memory, at a time. An object
	// has at most 10,000 parts, and a full backup of a group is one object. Default 8 MiB, which is
	// enough for 78 GiB. It is 5 MiB to 1 GiB.
	PartSize int
}

type store struct {
	Options
	core           minio.Core
	maxParts       int
	abandonedAfter time.Duration // an upload of that age is that of a process that has died
}

// New returns the store for a folder of a bucket. It sends no request. It fails with kv.ErrInvalid
// for bad options.
//
// The client decides the endpoint, the credentials and the retries. It needs the permissions
// s3:GetObject, PutObject, DeleteObject, AbortMultipartUpload, ListBucket and
// ListBucketMultipartUploads.
func New(client *minio.Client, o Options) (kvarchive.Store, error) {
	o.Prefix = strings.Trim(o.Prefix, "/")
	if o.PartSize == 0 {
		o.PartSize = defaultPartSize
	}
	var fault string
	switch {
	case client == nil:
		fault = "the client is nil"
	case s3utils.CheckValidBucketName(o.Bucket) != nil:
		fault = fmt.Sprintf("%q is no name of a bucket", o.Bucket)
	case !fs.ValidPath(o.Prefix) || o.Prefix == "." || len(o.Prefix) > 500:
		fault = `Prefix must be a path such as "shop", of at most 500 bytes`
	case o.PartSize < minPartSize || o.PartSize > maxPartSize:
		fault = "PartSize must be 5 MiB to 1 GiB"
	default:
		o.Prefix += "/"
		return &store{o, minio.Core{Client: client}, 10_000, 24 * time.Hour}, nil
	}
	return nil, fmt.Errorf("s3archive: %w: %s", kv.ErrInvalid, fault)
}

// explain adds the object's address to an error. A missing bucket is not a missing object: the
// archive would take it for an empty one.
func (s *store) explain(name string, err error) error {
	if err == nil {
		return nil
	}
	if isMissing(err) {
		err = fs.ErrNotExist
	} else if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		err = errBare404
	}
	return fmt.Errorf("s3://%s/%s%s: %w", s.Bucket, s.Prefix, name, err)
}

var errBare404 = errors.New("404 Not Found without an answer of S3, " +
	"as from a gateway that has lost its route")

// isMissing reports whether the service itself has said that there is no such object. The library
// makes up that code for any 404, and then has decoded no XML.
func isMissing(err error) bool {
	answer := minio.ToErrorResponse(err)
	return answer.Code == minio.NoSuchKey && answer.XMLName.Local != ""
}

// Get uses Core, because Client.GetObject sends its request only at the first read.
func (s *store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, info, _, err := s.core.GetObject(ctx, s.Bucket, s.Prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, s.explain(name, err)
	}
	return &download{ReadCloser: body, s: s, ctx: ctx, name: name, info: info}, nil
}

// download continues an object where its connection has broken, as long as each connection brings
// something. Otherwise a restore of many gigabytes would have to begin again.
type download struct {
	io.ReadCloser
	s          *store
	ctx        context.Context
	name       string
	info       minio.ObjectInfo
	at, opened int64 // how much was read by now, and before this connection
}

func (d *download) Read(b []byte) (int, error) {
	n, err := d.ReadCloser.Read(b)
	d.at += int64(n)
	if err == nil || err == io.EOF {
		return n, err
	}
	if d.at > d.opened && d.at < d.info.Size && d.ctx.Err() == nil {
		err = d.reopen()
	}
	return n, d.s.explain(d.name, err)
}

func (d *download) reopen() error {
	var o minio.GetObjectOptions
	if err := o.SetRange(d.at, 0); err != nil {
		return err
	}
	body, rest, _, err := d.s.core.GetObject(d.ctx, d.s.Bucket, d.s.Prefix+d.name, o)
	if err != nil {
		return err
	}
	if rest.ETag != d.info.ETag || rest.Size != d.info.Size-d.at {
		body.Close()
		return fmt.Errorf("%w, and the object has changed", io.ErrUnexpectedEOF)
	}
	d.ReadCloser.Close()
	d.ReadCloser, d.opened = body, d.at
	return nil
}

func (s *store) List(ctx context.Context, prefix string) iter.Seq2[kvarchive.Object, error] {
	return func(yield func(kvarchive.Object, error) bool) {
		o := minio.ListObjectsOptions{Prefix: s.Prefix + prefix, Recursive: true,
			FetchOwner: new(false)}
		for found := range s.core.ListObjectsIter(ctx, s.Bucket, o) {
			if found.Err != nil {
				yield(kvarchive.Object{}, s.explain(prefix, found.Err))
				return
			}
			name := strings.TrimPrefix(found.Key, s.Prefix)
			if !yield(kvarchive.Object{Name: name, Size: found.Size}, nil) {
				return
			}
		}
		// Between two pages, the library ends a list without an error if its context has ended.
		if err := ctx.Err(); err != nil {
			yield(kvarchive.Object{}, s.explain(prefix, err))
		}
	}
}

func (s *store) Delete(ctx context.Context, name string) error {
	err := s.core.RemoveObject(ctx, s.Bucket, s.Prefix+name, minio.RemoveObjectOptions{})
	if isMissing(err) { // S3 itself reports success
		return nil
	}
	return s.explain(name, err)
}
