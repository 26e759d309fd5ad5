package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/hessonite/kv"
)

// A job's key says when it is due, and ends with a {tag} of its own. So jobs spread over all
// groups, and one batch can still move a job, or remove it and write its result.
const prefix = "due/"

func due(t time.Time) []byte { return fmt.Appendf(nil, "%s%019d/", prefix, t.UnixNano()) }
func Tag(job kv.Item) string { return string(job.Key[bytes.IndexByte(job.Key, '{'):]) }

func newKey(t time.Time, tag string) []byte { return append(due(t), rand.Text()+tag...) }

// Put adds a job.
func Put(ctx context.Context, n *kv.Node, body []byte) error {
	return n.Set(ctx, newKey(time.Now(), "{"+rand.Text()+"}"), body, kv.Once(kv.NewRequestID()))
}

// Take leases the oldest job that is due: it moves the job to a key that is due after the lease.
// kv.ErrNotFound means that no job is due.
func Take(ctx context.Context, n *kv.Node, lease time.Duration) (job kv.Item, err error) {
	for job.Key == nil && err == nil {
		err = kv.ErrNotFound
		byNow := kv.Between(nil, due(time.Now().Add(time.Nanosecond)))
		for first, scanErr := range n.Scan(ctx, []byte(prefix), kv.Sorted(), byNow, kv.Limit(1)) {
			if scanErr != nil {
				return job, scanErr
			}
			_, err = n.Update(ctx, first.Key, func(old kv.Item, b *kv.Batch) error {
				if job = (kv.Item{}); old.Exists() { // otherwise another worker was faster
					job = kv.Item{Key: newKey(time.Now().Add(lease), Tag(old)), Value: old.Value}
					b.Delete(old.Key)
					b.Set(job.Key, job.Value)
				}
				return nil
			})
		}
	}
	return job, err
}

// Finish removes a job and writes its result in one step. The result's keys need the job's Tag.
// kv.ErrConflict means that another worker has taken the job, and nothing was written.
func Finish(ctx context.Context, n *kv.Node, job kv.Item, result *kv.Batch) error {
	result.Delete(job.Key, kv.IfExists())
	_, err := n.Write(ctx, result, kv.Once(kv.NewRequestID()))
	return err
}
