package datadir

import (
	"encoding/json"
	"os"
	"path/filepath"
)

// notWithin refuses a new node's directory inside the directory of another node. That node would
// find it at its next start, and refuse to open. A directory that already exists is accepted,
// because it may be all that is left.
func notWithin(path string) error {
	if _, err := os.Lstat(filepath.Join(path, MetaFile)); err == nil {
		return nil
	}
	for outer := filepath.Dir(resolved(path)); ; outer = filepath.Dir(outer) {
		b, err := os.ReadFile(filepath.Join(outer, MetaFile))
		var m Meta
		if err == nil && json.Unmarshal(b, &m) == nil && m.Format > 0 && !m.Store.IsZero() {
			return foreign("%s would be inside %s, the directory of node %q; "+
				"name one outside of it", path, outer, m.Node)
		}
		if outer == filepath.Dir(outer) {
			return nil
		}
	}
}

// resolved returns a path without symbolic links. The end of the path may not exist yet.
func resolved(path string) string {
	if p, err := filepath.EvalSymlinks(path); err == nil {
		return p
	}
	up := filepath.Dir(path)
	if up == path {
		return path
	}
	return filepath.Join(resolved(up), filepath.Base(path))
}
