package vlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// List returns the value logs in a directory, by their numbers.
func List(dir string) (map[uint64]fs.FileInfo, error) {
	list, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	logs := map[uint64]fs.FileInfo{}
	for _, f := range list {
		number, ok := strings.CutSuffix(f.Name(), ".vlog")
		if !ok {
			continue
		}
		id, err := strconv.ParseUint(number, 10, 32)
		info, ierr := f.Info()
		if err == nil && ierr == nil {
			logs[id] = info
		}
	}
	return logs, nil
}

// Path returns the path of the value log with that number.
func Path(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d.vlog", id))
}

// Newest returns the highest number in a result of List, or 0.
func Newest(logs map[uint64]fs.FileInfo) (newest uint64) {
	for id := range logs {
		newest = max(newest, id)
	}
	return newest
}
