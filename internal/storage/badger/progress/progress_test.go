package progress

import (
	"bytes"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

func FuzzProgress(f *testing.F) {
	f.Add(Position{9, storage.CommitPoint{Group: cluster.GroupID{1}, Epoch: 2, LSN: 3}}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if p := Decode(b); p != (Position{}) && !bytes.Equal(p.append(nil), b) {
			t.Errorf("%x is read as %+v", b, p)
		}
	})
}
