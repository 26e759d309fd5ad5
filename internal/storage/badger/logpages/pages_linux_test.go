package logpages

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlyTheWriteAheadLogGetsBlocks(t *testing.T) {
	dir := t.TempDir()
	want := append([]byte("committed"), make([]byte, 2*lead)...)
	for name, l := range map[string]Log{"1.mem": WriteAhead(dir), "1.vlog": Values(dir)} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, want[:9], 0o600),
			os.Truncate(path, int64(len(want)))); err != nil {
			t.Fatal(err)
		}
		if err := l.Appended(step); err != nil {
			t.Fatal(err)
		}
		var stat syscall.Stat_t
		if err := syscall.Stat(path, &stat); err != nil {
			t.Fatal(err)
		}
		if taken := stat.Blocks * 512; (taken >= lead) != (name == "1.mem") {
			t.Errorf("%s takes %d bytes", name, taken)
		}
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has changed: %v", name, err)
		}
	}
}
