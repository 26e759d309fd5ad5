package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/testing/dircopy"
)

// Every directory that this program uses has a file with this name and this text. The program takes
// over what is in a directory only if it finds them.
const (
	signFile = "QUICKSTART"
	signText = "The nodes of examples/quickstart. The next run with -dir empties them.\n"
)

// leftSuffix ends the name of a copy of a node's directory while the copy is made.
const leftSuffix = ".left"

// prepareDir creates the directory, or takes over what an earlier run left there. It refuses any
// other directory.
func prepareDir(dir string) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	sign := filepath.Join(dir, signFile)
	if len(list) == 0 {
		return os.WriteFile(sign, []byte(signText), 0o666)
	}
	if b, err := os.ReadFile(sign); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if string(b) != signText {
		return fmt.Errorf("%s is not empty, and not of an earlier run; name an empty directory", dir)
	}
	ours := []string{signFile}
	for _, id := range []string{"n1", "n2", "n3"} {
		ours = append(ours, id, id+leftSuffix)
	}
	for _, f := range list {
		if !slices.Contains(ours, f.Name()) {
			return fmt.Errorf("%s holds %q, which no earlier run made; "+
				"move it away, or name an empty directory", dir, f.Name())
		}
	}
	return nil
}

// exists reports whether an earlier run left the node's directory.
func exists(dir string) (bool, error) {
	_, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// leave closes a node, and leaves in its directory what the death of the process would leave. So
// what the node writes while it closes, and the note that it was closed, are not there afterwards.
func leave(dir string, closeNode func() error) error {
	left := dir + leftSuffix
	if err := os.RemoveAll(left); err != nil { // from an earlier run that was stopped in leave
		return err
	}
	err := dircopy.Copy(dir, left)
	if err := errors.Join(err, closeNode()); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(left, dir)
}
