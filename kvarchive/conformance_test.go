//go:build heavy

package kvarchive_test

import (
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvarchive/archivetest"
)

func TestDirIsAStore(t *testing.T) {
	archivetest.Run(t, func(t *testing.T) kvarchive.Store {
		return kvarchive.Dir(filepath.Join(t.TempDir(), "not", "yet"))
	})
}
