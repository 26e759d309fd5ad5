package s3archive

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/hessonite/kv"
)

// Client.PutObject does not suit an object of unknown size. It takes io.ErrUnexpectedEOF for the
// end, and so stores half an object. It sends three requests for the smallest one, and by default
// allocates a part of more than 500 MiB.

// cleanUpLimit bounds requests that only save space.
const cleanUpLimit = 5 * time.Second

func (s *store) Put(ctx context.Context, name string, r io.Reader) error {
	p := &parts{from: r, size: s.PartSize}
	err := p.next()
	if err == nil && len(p.data) < p.size {
		_, err = s.core.PutObject(ctx, s.Bucket, s.Prefix+name, p.reader(), int64(len(p.data)),
			p.checksum(), "", minio.PutObjectOptions{})
	} else if err == nil {
		err = s.putParts(ctx, s.Prefix+name, p)
	}
	return s.explain(name, err)
}

// parts reads one part after the other into the same buffer. Only the last one is short.
type parts struct {
	from io.Reader
	size int
	data []byte
}

func (p *parts) next() error {
	for p.data = p.data[:0]; len(p.data) < p.size; {
		if len(p.data) == cap(p.data) { // most objects are small
			p.data = append(make([]byte, 0, min(max(8*len(p.data), 16<<10), p.size)), p.data...)
		}
		n, err := p.from.Read(p.data[len(p.data):cap(p.data)])
		p.data = p.data[:len(p.data)+n]
		if err == io.EOF {
			p.from = bytes.NewReader(nil)
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// reader can seek. The library repeats no other request.
func (p *parts) reader() io.Reader { return bytes.NewReader(p.data) }

// checksum lets the server refuse a part that was damaged on its way. Every service knows MD5. It
// protects nothing here, so GODEBUG=fips140=only need not forbid it.
func (p *parts) checksum() string {
	var sum [md5.Size]byte
	fips140.WithoutEnforcement(func() { sum = md5.Sum(p.data) })
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (s *store) putParts(ctx context.Context, key string, p *parts) error {
	s.abortAbandoned(ctx)
	id, err := s.core.NewMultipartUpload(ctx, s.Bucket, key, minio.PutObjectOptions{})
	if err != nil {
		return err
	}
	sent, err := s.sendParts(ctx, key, id, p)
	if err == nil {
		_, err = s.core.CompleteMultipartUpload(ctx, s.Bucket, key, id, sent,
			minio.PutObjectOptions{})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpLimit)
		defer cancel()
		_ = s.core.AbortMultipartUpload(ctx, s.Bucket, key, id) // or abortAbandoned will
	}
	return err
}

func (s *store) sendParts(
	ctx context.Context, key, id string, p *parts,
) (sent []minio.CompletePart, _ error) {
	for len(p.data) > 0 {
		if len(sent) == s.maxParts {
			return nil, fmt.Errorf("%w: the object has more than %d parts; raise PartSize",
				kv.ErrTooLarge, s.maxParts)
		}
		part, err := s.core.PutObjectPart(ctx, s.Bucket, key, id, len(sent)+1, p.reader(),
			int64(len(p.data)), minio.PutObjectPartOptions{Md5Base64: p.checksum()})
		if err == nil {
			err = p.next()
		}
		if err != nil {
			return nil, err
		}
		sent = append(sent, minio.CompletePart{PartNumber: len(sent) + 1, ETag: part.ETag})
	}
	return sent, nil
}

// abortAbandoned removes the parts that dead processes have left. No list of objects shows them,
// but they cost money. It takes one page, because the next large Put does the same.
func (s *store) abortAbandoned(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cleanUpLimit)
	defer cancel()
	page, _ := s.core.ListMultipartUploads(ctx, s.Bucket, s.Prefix, "", "", "", 1000)
	for _, u := range page.Uploads {
		if began := s.began(ctx, u); !began.IsZero() && time.Since(began) > s.abandonedAfter {
			_ = s.core.AbortMultipartUpload(ctx, s.Bucket, u.Key, u.UploadID)
		}
	}
}

// began returns when an upload began, or zero. SeaweedFS tells only the times of its parts.
func (s *store) began(ctx context.Context, u minio.ObjectMultipartInfo) time.Time {
	if u.Initiated.IsZero() {
		page, _ := s.core.ListObjectParts(ctx, s.Bucket, u.Key, u.UploadID, 0, 1)
		if len(page.ObjectParts) > 0 {
			return page.ObjectParts[0].LastModified
		}
	}
	return u.Initiated
}
