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
		if id, ok := ParseName(f.Name()); ok {
			if info, err := f.Info(); err == nil {
				logs[id] = info
			}
		}
	}
	return logs, nil
}

// ParseName returns the number of a value log, or false if the name is not that of one.
func ParseName(name string) (id uint64, ok bool) {
	number, ok := strings.CutSuffix(name, ".vlog")
	if !ok {
		return 0, false
	}
	id, err := strconv.ParseUint(number, 10, 32)
	return id, err == nil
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
