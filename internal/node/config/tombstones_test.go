package config

import (
	"testing"

	"github.com/hessonite/kv/internal/storage"
)

func TestOnlyTheDefaultLimitOfTombstonesGrows(t *testing.T) {
	set := Config{TombstoneBytes: 16 << 20}
	unset := Config{TombstoneBytes: 16 << 20, TombstonesGrow: true}
	for data, want := range map[int64]int64{0: 16 << 20, 800 << 20: 100 << 20, 1 << 40: 256 << 20} {
		s := storage.Stats{LiveBytes: data + 50<<20, MarkBytes: 50 << 20}
		if got := unset.TombstoneLimit(s); got != want || set.TombstoneLimit(s) != 16<<20 {
			t.Errorf("beside %d bytes: got %d and %d", data, got, set.TombstoneLimit(s))
		}
	}
}
