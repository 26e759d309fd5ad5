package logpages

import (
	"os"
	"path/filepath"
	"testing"
)

func sparse(t *testing.T, path string, size int64) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
}

// Each range of the newest file is prepared once, before it is reached, and none beyond its end.
func TestLogFollowsTheNewestFile(t *testing.T) {
	const size, commit = 6<<20 + 100, 1000
	dir, prepared := t.TempDir(), map[string]int64{}
	l := Log{dir: dir, ext: ".mem", prepare: func(f *os.File, from, to int64) error {
		name := filepath.Base(f.Name())
		if from != prepared[name] || to > size {
			t.Errorf("%s: %d to %d, after %d", name, from, to, prepared[name])
		}
		prepared[name] = to
		return nil
	}}
	sparse(t, filepath.Join(dir, "999999.vlog"), size)
	for _, name := range []string{"99998.mem", "99999.mem", "100000.mem"} {
		sparse(t, filepath.Join(dir, name), size)
		for end := int64(commit); end < 6<<20; end += commit {
			if err := l.Appended(commit); err != nil {
				t.Fatal(err)
			}
			if end > 2*step && prepared[name] < end {
				t.Fatalf("%s is written up to %d, and prepared up to %d", name, end, prepared[name])
			}
		}
	}
}
