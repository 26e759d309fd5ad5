package s3archive

import (
	"context"
	"fmt"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/hessonite/kv/kvarchive"
)

var _ kvarchive.Advisor = (*store)(nil)

// Advise tells of a bucket in which a deletion frees nothing, because it keeps old versions for
// ever. The store does not delete those itself: they are there to outlast a host that goes wrong.
// Without the permission to read the bucket's settings, Advise says nothing.
func (s *store) Advise(ctx context.Context) error {
	versioning, err := s.core.GetBucketVersioning(ctx, s.Bucket)
	if err != nil || !versioning.Enabled() {
		return nil
	}
	life, err := s.core.GetBucketLifecycle(ctx, s.Bucket)
	if err != nil && minio.ToErrorResponse(err).Code != "NoSuchLifecycleConfiguration" {
		return nil
	}
	if life != nil {
		for _, r := range life.Rules {
			prefix := r.Prefix + r.RuleFilter.Prefix + r.RuleFilter.And.Prefix // one at most is set
			if r.Status == "Enabled" && r.NoncurrentVersionExpiration.NoncurrentDays > 0 &&
				strings.HasPrefix(s.Prefix, prefix) {
				return nil
			}
		}
	}
	return fmt.Errorf("the bucket %s keeps all versions of deleted objects; give it a lifecycle "+
		"rule that expires noncurrent versions below %s", s.Bucket, s.Prefix)
}
