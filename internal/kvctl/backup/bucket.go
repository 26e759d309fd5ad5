package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvarchive"
)

var errNoBuckets = errors.New(`this kvctl has no S3 client; install one that has:
go install github.com/hessonite/kv/contrib/s3archive/cmd/kvctl@latest`)

func isBucket(path string) bool { return strings.HasPrefix(path, "s3://") }

func isArchive(path string) bool {
	return isBucket(path) || console.IsDir(filepath.Join(path, "cuts"))
}

// openArchive opens the archive in a directory or a bucket.
func openArchive(c *console.Console, path string) (kvarchive.Store, error) {
	if isBucket(path) && c.Buckets == nil {
		return nil, errNoBuckets
	}
	if isBucket(path) {
		return c.Buckets(path)
	}
	if _, err := os.Stat(path); err != nil {
		return nil, err
	}
	if !isArchive(path) {
		return nil, fmt.Errorf("%s is no archive, or has no cut yet", path)
	}
	return kvarchive.Dir(path), nil
}
