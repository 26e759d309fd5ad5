package backup

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/storage/badger"
)

// restoringDir is in a directory until its restore has finished. Package kvhost uses the same name.
const restoringDir = "restoring"

// holdsNode reports whether a directory is that of a node. A part of the files is enough to tell,
// because the others may be lost.
func holdsNode(dir string) bool { return badger.Exists(dir) || console.PathExists(dir, "CURRENT") }

// holdsVoter is holdsNode for a voter.
func holdsVoter(dir string) bool {
	return console.PathExists(dir, "raft.db") || console.PathExists(dir, "snapshots")
}

// StoresIn returns the directories of voters and of nodes: dir itself, or those in it.
func StoresIn(dir string) (voters, nodes []string, err error) {
	if console.PathExists(dir, restoringDir) {
		return nil, nil, fmt.Errorf("a restore into %s has not finished; repeat it", dir)
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		path := filepath.Join(dir, f.Name())
		switch {
		case holdsVoter(path):
			voters = append(voters, path)
		case holdsNode(path) && f.Name() != "retired": // a host removes that at its start
			nodes = append(nodes, path)
		}
	}
	switch {
	case holdsVoter(dir):
		return []string{dir}, nil, err
	case holdsNode(dir):
		return nil, []string{dir}, err
	}
	return voters, nodes, err
}
