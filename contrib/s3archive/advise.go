package s3archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/hessonite/kv/kvarchive"
)

var _ kvarchive.Advisor = (*store)(nil)

// Advise tells of a lifecycle rule that expires current objects of the archive, or moves them out
// of reach. No age is safe for that, because even the latest cut may need a file of any age.
//
// It also tells of a bucket in which a deletion frees nothing, because it keeps old versions for
// ever. The store does not delete those itself: they are there to outlast a host that goes wrong.
// Without the permission to read the bucket's settings, Advise says nothing.
func (s *store) Advise(ctx context.Context) error {
	life, err := s.core.GetBucketLifecycle(ctx, s.Bucket)
	if err != nil && minio.ToErrorResponse(err).Code != "NoSuchLifecycleConfiguration" {
		return nil
	}
	if life == nil {
		life = lifecycle.NewConfiguration()
	}
	freed := false
	for _, r := range life.Rules {
		filter := r.RuleFilter
		if r.Status != "Enabled" || !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0 {
			continue // the archive's objects have no tags
		}
		prefix := r.Prefix + filter.Prefix + filter.And.Prefix // one at most is set
		if harm := harmOf(r); harm != "" && s.mayHaveObjects(prefix) {
			return fmt.Errorf("the lifecycle rule %q of the bucket %s %s below %s, which cuts "+
				"still need; let the rule leave them out", r.ID, s.Bucket, harm, s.Prefix)
		}
		// An object has one version, so a rule that keeps the newest noncurrent ones keeps all.
		noncurrent := r.NoncurrentVersionExpiration
		freed = freed || noncurrent.NoncurrentDays > 0 && noncurrent.NewerNoncurrentVersions == 0 &&
			strings.HasPrefix(s.Prefix, prefix)
	}
	if freed {
		return nil
	}
	if versioning, err := s.core.GetBucketVersioning(ctx, s.Bucket); err != nil ||
		!versioning.Enabled() {
		return nil
	}
	return fmt.Errorf("the bucket %s keeps all versions of deleted objects; give it a lifecycle "+
		"rule that expires noncurrent versions below %s, without NewerNoncurrentVersions",
		s.Bucket, s.Prefix)
}

// harmOf says what a rule does to current objects that keeps a restore from reading them, or "".
func harmOf(r lifecycle.Rule) string {
	switch class := r.Transition.StorageClass; {
	case !r.Expiration.IsDaysNull() || !r.Expiration.IsDateNull() ||
		!r.AllVersionsExpiration.IsNull():
		return "expires current objects"
	case class == "GLACIER" || class == "DEEP_ARCHIVE":
		return "moves objects to " + class
	}
	return ""
}

// mayHaveObjects reports whether names of the archive's objects can begin with a prefix.
func (s *store) mayHaveObjects(prefix string) bool {
	return slices.ContainsFunc([]string{s.Prefix + "cuts/", s.Prefix + "data/"},
		func(folder string) bool {
			return strings.HasPrefix(folder, prefix) || strings.HasPrefix(prefix, folder)
		})
}
